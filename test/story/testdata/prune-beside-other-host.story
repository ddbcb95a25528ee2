platform two-hosts
deploy shop/web tier=front host=2
deploy shop/db tier=data host=2
calls shop/web shop/db 5432
traffic
finish shop keep
wait 7s
traffic
bulkhead protect -n shop --prune --idle 6s
