# A chart's policy names a service that was deleted and forgotten, so no edge tells a new node about it.
platform kubernetes
add-node
deploy shop/web tier=front
deploy shop/db tier=data host=2
calls shop/web shop/db 5432
calls shop/db 198.51.100.20 443
traffic
policy chart shop 120
delete shop/web
bulkhead flows forget shop/web
finish shop narrow
replace-node 1 killed reuse
