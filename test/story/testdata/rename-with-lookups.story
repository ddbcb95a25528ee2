platform cni
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
calls shop/web api.pay.example 443
traffic
finish shop keep
bulkhead protect -n shop --accept traffic,start,job --lookups
bulkhead protect -n shop --accept traffic,start,job --lookups
release shop/web rename
