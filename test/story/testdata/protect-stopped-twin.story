platform cni
deploy shop/web tier=front
deploy shop/db tier=data stateful
calls shop/web shop/db 5432
traffic
finish shop narrow
bulkhead policy delete shop/db
release shop/db rename
bulkhead allow shop/dbx shop/web TCP/8080
bulkhead mode shop/web alert
stranger shop/web shop/db 8080
bulkhead undo
bulkhead protect --accept traffic,start,job -n shop
