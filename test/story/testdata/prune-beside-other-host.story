# Gossip does not repeat the edge of web for one more call, and api explains the counter of the rule that they share.
platform two-hosts
deploy shop/web tier=front host=2
deploy shop/api tier=front
deploy shop/db tier=data host=2
calls shop/web shop/db 5432
calls shop/api shop/db 5432
traffic
traffic
traffic
traffic
finish shop keep
traffic
traffic
wait 14s
traffic
bulkhead protect -n shop --prune --idle 4s
