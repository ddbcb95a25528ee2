# A user follows the advice of the everyday commands unread, from the first day to an incident.
platform compose
deploy shop/web tier=front
deploy shop/api tier=front
deploy shop/db tier=data
calls shop/web shop/api 8080
calls shop/api shop/db 5432
traffic
bulkhead protect -n shop --accept traffic,start
follow-advice protect 0
bulkhead exposure -n shop
finish shop narrow
stranger shop/web shop/db 5432
bulkhead status
follow-advice inspect 0
bulkhead alerts
follow-advice allow 0
follow-advice undo 0
stranger shop/db shop/web 8080
bulkhead protect -n shop --dry-run
follow-advice deny 0
bulkhead mode --all learn
follow-advice enforce 0
stranger shop/api shop/web 8080
show-alert 0
call-closed-ports shop/api shop/db
await-alert port-scan
bulkhead alerts
follow-advice quarantine 0
