# Only the egress of shop/web is isolated, and one of its peers ends.
platform cni
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
calls 198.51.100.20 shop/web 8080
traffic
policy https shop 1
bulkhead mode enforce -n shop
keep-calling
drain shop/web restart shop/db
