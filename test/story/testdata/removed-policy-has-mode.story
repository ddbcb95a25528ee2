# The wide policy carries the mode of a service. The step that removes it has to keep that mode, also after a revert.
platform compose-folder
deploy shop/web tier=front
deploy shop/db tier=data
deploy shop/api tier=front
calls shop/web shop/db 5432
calls shop/web shop/api 8080
calls shop/api shop/db 5432
traffic
policy tier shop 980
finish shop remove
revert
finish shop remove
