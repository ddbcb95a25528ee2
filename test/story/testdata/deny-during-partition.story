platform two-hosts
deploy shop/web tier=front
deploy shop/db tier=data host=2
deploy shop/api tier=front
calls shop/web shop/db 5432
calls 198.51.100.20 shop/db 8080
traffic
finish shop keep
partition
login 2
bulkhead deny 198.51.100.16/28 shop/db 8080
login 1
bulkhead allow shop/api shop/db 5432
heal
