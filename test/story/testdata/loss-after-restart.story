# Equal edits before and after a restart keep their numbers, so no earlier command seems to follow the removal.
platform kubernetes
deploy shop/web tier=front
deploy shop/db tier=data
deploy shop/api tier=front
calls shop/web shop/db 5432
calls shop/web shop/api 8080
traffic
finish shop keep
bulkhead allow shop/api shop/db 5432 --yes
follow-advice undo 0
follow-advice undo 0
follow-advice undo 0
follow-advice undo 0
follow-advice undo 0
restart-daemon kill
bulkhead allow shop/api shop/db 5432 --yes
follow-advice undo 0
lose shop policy
