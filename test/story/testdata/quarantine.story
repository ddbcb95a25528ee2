# A quarantine cuts a service off in every mode, outlasts what happens meanwhile, and does not open its closed node.
platform cni
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
calls shop/web api.pay.example 443
traffic
finish shop narrow
bulkhead protect --accept traffic,start,job --close-node -n shop
bulkhead protect --accept traffic,start,job --close-node -n shop
quarantine shop/db restart-daemon
quarantine shop/web emergency
bulkhead mode shop/web learn
quarantine shop/web new-replica
