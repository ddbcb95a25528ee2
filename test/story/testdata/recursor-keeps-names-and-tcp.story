platform cni
deploy shop/web tier=front
deploy shop/dns tier=infra resolver
deploy shop/rec tier=infra recursor
calls shop/dns shop/rec UDP/5335
calls shop/rec 192.0.2.53 UDP/53
use-resolver
restart shop/web
calls shop/web api.pay.example 443
traffic
finish shop narrow
bulkhead protect --accept traffic,start,job --lookups -n shop
bulkhead protect --accept traffic,start,job --lookups -n shop
wait 4s
traffic
bulkhead protect --accept traffic,start,job --prune --idle 3s -n shop
restart shop/rec
traffic
