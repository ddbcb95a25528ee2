# The client is enforced, and its egress is open. The printed deny can only record the decision, which protect follows.
platform cni
deploy shop/db tier=data
deploy shop/api tier=front
calls shop/api shop/db 5432
traffic
finish shop narrow
bulkhead protect --accept traffic,start,job --lookups -n shop
bulkhead protect --accept traffic,start,job --lookups -n shop
stranger shop/api api.pay.example 443
bulkhead allow shop/api api.pay.example TCP/443
bulkhead policy delete shop/api
bulkhead protect --dry-run -n shop
follow deny 0
finish shop narrow
