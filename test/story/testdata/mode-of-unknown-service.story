platform compose
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
bulkhead mode shop/later learn
bulkhead protect -n shop --accept traffic,start,job
