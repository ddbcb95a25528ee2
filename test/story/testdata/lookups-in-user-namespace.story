platform compose
network user-namespace unguarded
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
finish shop keep
policy lookups shop 1
scale shop/web 2
scale shop/db 2
