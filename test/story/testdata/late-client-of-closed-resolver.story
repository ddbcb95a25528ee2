# The resolver was isolated before ops/mon began to use it, so no query of ops/mon was observed.
platform cni
deploy ops/mon tier=front
deploy ops/db tier=data
calls ops/mon ops/db 5432
calls ops/mon api.pay.example 443
deploy ops/dns tier=infra resolver
calls ops/dns 192.0.2.53 UDP/53
traffic
finish ops keep
use-resolver
restart ops/mon
