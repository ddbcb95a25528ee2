# One replica calls a name, and the other is blocked at its address. The calls of the first must not hide that,
# and allowing the alert has to allow the address.
platform cni
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
calls shop/web api.pay.example 443
traffic
finish shop narrow
scale shop/web 2
by-address shop/web api.pay.example allow
