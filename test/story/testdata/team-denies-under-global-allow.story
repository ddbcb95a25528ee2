# The team cannot read the cluster-wide rule that still allows a part of the world, and each command says so.
platform team
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
policy global shop 963
bulkhead deny shop/web world 443 -n shop
bulkhead allow shop/web world 443 -n shop
bulkhead undo -n shop
