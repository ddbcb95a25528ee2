# The database has a policy that nothing has enforced so far. The first run of a script tries it, and blocks nothing.
platform kubernetes
deploy shop/web tier=front
deploy shop/api tier=front
deploy shop/db tier=data
calls shop/web shop/api 8080
calls shop/web shop/db 5432
policy chart shop 120
bulkhead mode alert -n shop
traffic
bulkhead protect -n shop --accept traffic,start --answer wide:shop/db=narrow
finish shop narrow
