platform cni
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
finish shop keep
stranger shop/db shop/web 8080
bulkhead alerts -n shop
follow allow 0
bulkhead undo
bulkhead protect -n shop --accept traffic,start,job
