# An application goes from learn to enforce with restricted lookups, and a node is replaced between each two steps.
platform kubernetes
network managed holder
add-node
deploy shop/web tier=front host=2
deploy shop/db tier=data cluster-ip
calls shop/web shop/db 5432
calls shop/web api.pay.example 443
calls 198.51.100.20 shop/web 8080
traffic
replace-node 2 drained
bulkhead protect --accept traffic,start,job -n shop --answer published:shop/web:TCP/8080=outside
keep-calling
replace-node 1 killed
reuse-address shop/web
finish shop keep
move-api-server
move-balancer
stranger shop/db shop/web 8080
replace-node 2 reimaged
bulkhead protect --accept traffic,start,job --lookups -n shop
replace-node 1 lingering
bulkhead protect --accept traffic,start,job --lookups -n shop
