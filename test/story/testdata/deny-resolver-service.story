# A Deny rule for the resolver also covers the pods behind its Service, which the built-in rule for DNS allows.
platform folder
network user-namespace unguarded holder lossy
deploy shop/web tier=front
calls shop/web api.pay.example 443
deploy shop/dns tier=infra resolver
calls shop/dns 192.0.2.53 UDP/53
deploy shop/rec tier=infra recursor
calls shop/dns shop/rec UDP/5335
calls shop/rec 192.0.2.53 UDP/53
use-resolver
restart shop/web
traffic
bulkhead protect --accept traffic,start,job -n shop --out policies
bulkhead protect -n shop --out policies --accept traffic,start,job --answer shared:shop/dns:UDP/5353=configured
crash shop/rec before
bulkhead deny shop/rec dns UDP/53 --out policies
calls shop/rec api.pay.example 443
traffic shop/rec
