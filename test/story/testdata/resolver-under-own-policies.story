platform cni
deploy shop/web tier=front
deploy shop/dns tier=infra resolver
calls shop/dns 192.0.2.53 UDP/53
use-resolver
restart shop/web
calls shop/web api.pay.example 443
traffic
policy same-namespace shop 1
policy default-deny shop 597
bulkhead mode enforce -n shop
finish shop keep
restart shop/dns
