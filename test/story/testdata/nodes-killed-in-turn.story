# A node is killed while its call to another, which has just been killed, still hangs.
platform kubernetes
network managed holder
add-node
deploy shop/web tier=front host=2
deploy shop/db tier=data cluster-ip
calls shop/web shop/db 5432
calls 198.51.100.20 shop/web 8080
traffic
replace-node 2 killed
replace-node 1 killed
