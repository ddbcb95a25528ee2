# Only its packets show that the recursor is a DNS server, and it has no policy of its own.
platform compose
deploy shop/web tier=front
deploy shop/dns tier=infra resolver
deploy shop/rec tier=infra recursor
calls shop/dns shop/rec UDP/5335
calls shop/rec 192.0.2.53 UDP/53
use-resolver
restart shop/web
calls shop/web api.pay.example 443
traffic
policy same-namespace shop 1
policy default-deny shop 597
bulkhead mode enforce -n shop
bulkhead protect -n shop
restart shop/rec
traffic
bulkhead names -n shop
