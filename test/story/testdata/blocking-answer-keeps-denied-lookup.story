# The advice with an answer that blocks also promotes a policy. That must not allow the denied lookup of a learned call.
platform cni
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
calls shop/web api.pay.example 443
traffic
policy lookups shop 394
bulkhead mode enforce -n shop
unidentified shop/db nobody
