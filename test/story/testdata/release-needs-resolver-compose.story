# The resolver admits only db, and the release gives web its first outside name.
platform compose
deploy shop/web tier=front
deploy shop/db tier=data
deploy shop/dns tier=infra resolver
calls shop/dns 192.0.2.53 UDP/53
use-resolver
restart shop/web
traffic
policy one-client shop 517
bulkhead mode enforce -n shop
release shop/web api.pay.example rules=first
