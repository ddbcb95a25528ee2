# The denial removes a policy from the files that was never applied. The printed command must not try to delete it.
platform compose-folder
deploy shop/web tier=front
deploy shop/db tier=data
policy default-deny shop 1
draft shop/web shop/db 5432
