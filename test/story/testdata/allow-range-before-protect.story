platform cni
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
bulkhead allow shop/db shop/web 8000-8100
bulkhead allow shop/db api.pay.example 443
bulkhead allow 198.51.100.16/28 shop/web 8080
finish shop keep
