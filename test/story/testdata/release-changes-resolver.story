# Only the built-in rule allows the upstream, and the release points the server at itself.
platform compose
deploy shop/web tier=front
deploy shop/dns tier=infra resolver
calls shop/dns 192.0.2.53 UDP/53
use-resolver
restart shop/web
calls shop/web api.pay.example 443
traffic
policy default-deny shop 597
bulkhead mode shop/dns enforce
release shop/dns resolver
release shop/dns resolver rules=first
