# The alert about a lookup suggests a call to the name, which a Deny rule for its address keeps blocked.
platform compose
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
calls shop/web www.assets.example 443
calls shop/db api.pay.example 443
traffic
finish shop narrow
bulkhead protect --accept traffic,start,job --lookups -n shop
bulkhead protect --accept traffic,start,job --lookups -n shop
bulkhead deny shop/web 198.51.100.130 443
stranger shop/web api.pay.example 443
bulkhead alerts -n shop
follow allow 0
