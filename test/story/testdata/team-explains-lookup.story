platform team
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
bulkhead explain shop/db api.pay.example lookup -n shop
