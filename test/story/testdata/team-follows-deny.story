# A team can run what deny suggests, although the suggestion has no --namespace. Restricting lookups needs the daemons.
platform team
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
bulkhead deny shop/db api.pay.example lookup -n shop
follow-advice protect 0 if-printed
bulkhead deny shop/web api.pay.example 443 -n shop
follow-advice protect 0
bulkhead protect shop/web --accept traffic,start,job
bulkhead protect shop/web --accept traffic,start,job
follow-advice inspect 0
