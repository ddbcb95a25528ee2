# The lift enforces a resolver behind a Service. Its preview must count the queries that it denies as broken.
platform cni
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
calls shop/web api.pay.example 443
deploy shop/dns tier=infra resolver
calls shop/dns 192.0.2.53 UDP/53
use-resolver
restart shop/web
restart shop/db
traffic
keep-calling
bulkhead protect -n shop --accept traffic,start,job --answer shared:shop/dns:UDP/5353=observed
finish shop keep
bulkhead allow shop/db world 443
stranger shop/db api.pay.example 443
emergency restart shop/dns
