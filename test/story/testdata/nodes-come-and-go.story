# An application goes from learn to enforce with restricted lookups, and a node is replaced between each two steps.
platform kubernetes
network managed holder
add-node
deploy shop/web tier=front host=2
deploy shop/db tier=data cluster-ip
calls shop/web shop/db 5432
calls shop/web api.pay.example 443
traffic
replace-node 2 drained
bulkhead protect --accept traffic,start,job -n shop
keep-calling
replace-node 1 killed
reuse-address shop/web
finish shop keep
move-api-server
stranger shop/db shop/web 8080
replace-node 2 reimaged
bulkhead protect --accept traffic,start,job --lookups -n shop
replace-node 1 lingering
bulkhead protect --accept traffic,start,job --lookups -n shop
