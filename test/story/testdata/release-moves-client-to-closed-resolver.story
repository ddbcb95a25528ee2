# The settings of shop/web name no outside host, but it has called one. Its release gives it a resolver that refuses it.
platform compose
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
calls shop/web api.pay.example 443
deploy shop/dns tier=infra resolver
calls shop/dns 192.0.2.53 UDP/53
traffic
finish shop keep
use-resolver
release shop/web shop/db rules=first
