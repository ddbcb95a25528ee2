# While the node of web is dead, protect would enforce db and api, which run on the other node, but not web.
platform kubernetes
add-node
deploy shop/web tier=front
deploy shop/api tier=front host=2
deploy shop/db tier=data host=2
calls shop/web shop/api 8080
calls shop/api shop/db 5432
traffic
bulkhead protect --accept traffic,start,job -n shop
traffic
restart-daemon kill traffic
bulkhead protect --accept traffic,start,job -n shop
traffic
