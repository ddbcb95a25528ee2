# The undo of a default deny is not suggested while it would cut off a service that was deployed during the loss.
platform kubernetes
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
finish shop keep
bulkhead mode enforce -n shop --yes
policy default-deny shop 2
lose-then-deploy shop undone
traffic
