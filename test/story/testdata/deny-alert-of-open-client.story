# The alert has two entries for the name. The first is denied by its address, which then decides the second too.
platform cni
deploy shop/db tier=data
deploy shop/api tier=front
deploy shop/web tier=front
calls shop/web shop/db 5432
traffic
bulkhead protect --accept traffic,start,job -n shop
bulkhead mode enforce -n shop
calls shop/api shop/db 5432
calls shop/api api.pay.example 443
traffic
stranger 198.51.100.20 shop/db 8080
bulkhead alerts -n shop
follow deny 0
