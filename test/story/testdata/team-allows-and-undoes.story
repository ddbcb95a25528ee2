# A team waits seconds for each change to be published, so a generated story would take minutes.
platform team
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
finish shop keep
bulkhead allow db web 8080 -n shop
bulkhead undo -n shop
