# A cluster-wide rule keeps a part of the world denied, so the command has not confirmed that call.
platform two-hosts
deploy shop/web tier=front
deploy shop/db tier=data
policy global shop 250
partition
login 1
bulkhead deny shop/web shop/db 5432 -n shop
login 2
bulkhead allow shop/web world 443
heal
