# The advice reverts the removal by the other tool, and none of the commands just before it.
platform kubernetes
deploy shop/web tier=front
deploy shop/db tier=data
deploy shop/api tier=front
calls shop/web shop/db 5432
calls shop/web shop/api 8080
traffic
finish shop keep
bulkhead deny shop/web shop/api 8080 --yes
bulkhead protect --accept traffic,start,job --lookups -n shop --yes
bulkhead protect --accept traffic,start,job --lookups -n shop --yes
follow-advice undo 0
follow-advice undo 0
lose shop annotation
