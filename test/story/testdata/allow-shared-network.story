platform compose
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
deploy shop/worker tier=front shares=shop/web
traffic
finish shop keep
bulkhead allow shop/db shop/worker 8080
bulkhead mode default/shop-worker learn
