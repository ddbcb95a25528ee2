platform compose
deploy shop/db tier=data
deploy shop/backup tier=batch job
calls shop/backup shop/db 5432
traffic
stop shop/backup
bulkhead explain backup db 5432 -n shop
