# A service without calls was missing from the plan and the effects of a team.
platform team
deploy shop/web tier=front
deploy shop/db tier=data
deploy shop/backup tier=batch
calls shop/backup shop/db 5432
traffic
policy lookups shop 576
finish shop narrow
bulkhead policy delete shop/shop-lookups -n shop
