# The pod has resolved the name since the alert about its address. Denying that alert blocks the name too.
platform cni
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
calls shop/web api.pay.example 443
traffic
finish shop narrow
restart shop/web
by-address shop/web api.pay.example
await-alert denied
traffic
decide-alert deny
