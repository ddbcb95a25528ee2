platform cni
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
calls 203.0.113.77 shop/web 8080
traffic
finish shop narrow
bulkhead protect --accept traffic,start,job --answer published:web:TCP/8080=nobody -n shop
