# A narrowed NetworkPolicy leaves the learned calls in NetworkPolicies, and later commands edit those too.
platform kubernetes
deploy shop/web tier=front
deploy shop/api tier=front
deploy shop/db tier=data cluster-ip
calls shop/web shop/api 8080
calls shop/api shop/db 5432
calls shop/web api.pay.example 443
traffic
policy same-namespace shop 1
policy https shop 1
bulkhead mode enforce -n shop
finish shop narrow
bulkhead exposure -n shop
bulkhead deny shop/api shop/db 5432 --yes
bulkhead undo --yes
bulkhead protect -n shop --lookups --yes
traffic
