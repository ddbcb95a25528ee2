# Without persistent tables or a holder, a restart deletes the standby copy of a query filter, while DNS responses wait.
platform compose
network bpf-socket
kernel azure-linux
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
calls shop/db api.pay.example 443
traffic
keep-calling
policy outside shop 618
finish shop keep
bulkhead protect --accept traffic,start,job --lookups -n shop
bulkhead protect --accept traffic,start,job --lookups -n shop
bulkhead undo
bulkhead protect --accept traffic,start,job --close -n shop
rollback 4
backup
