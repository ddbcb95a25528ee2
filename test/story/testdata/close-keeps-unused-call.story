platform cni
deploy shop/web tier=front
deploy shop/db tier=data
deploy shop/api tier=front
calls shop/api shop/db 5432
traffic
finish shop keep
bulkhead allow shop/web shop/db 8080
bulkhead protect --accept traffic,start,job --close -n shop
