platform compose
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
calls 198.51.100.20 shop/web 8080
traffic
policy same-namespace shop 1
bulkhead mode enforce -n shop
finish shop keep
