# After the release, no container has the router as its resolver, so the gain of the world includes it.
platform compose
deploy shop/web tier=front
deploy shop/dns tier=infra resolver
calls shop/dns 192.0.2.53 UDP/53
use-resolver
restart shop/web
finish shop narrow
release shop/dns resolver rules=first
bulkhead allow shop/dns world UDP/53 -n shop
