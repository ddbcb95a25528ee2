# A service scans, so its later call to a name is held. The ID of that alert allows it.
platform cni
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
call-closed-ports shop/web shop/db
await-alert port-scan
stranger shop/web api.pay.example 443
await-alert new-edge
decide-alert allow held
