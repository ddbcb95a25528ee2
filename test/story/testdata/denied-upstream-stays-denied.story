platform compose
deploy shop/web tier=front
deploy shop/dns tier=infra resolver
calls shop/dns 192.0.2.53 UDP/53
use-resolver
restart shop/web
calls shop/web api.pay.example 443
traffic
finish shop keep
restart shop/dns
traffic
bulkhead deny shop/dns 192.0.2.53 UDP/53
finish shop keep
