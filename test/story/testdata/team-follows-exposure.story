# A team cannot take the optional steps that need the daemons, so exposure does not suggest them.
platform team
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
finish shop narrow
bulkhead exposure -n shop
follow-advice protect 1
delete shop/web
bulkhead exposure -n shop
follow-advice record 0 if-printed
