platform compose
deploy shop/db tier=data
deploy shop/backup tier=batch job
calls shop/backup shop/db 5432
traffic
stop shop/backup
finish shop keep
wait 3s
bulkhead protect -n shop --accept traffic,start,job --prune --idle 2s
scale shop/backup 1
