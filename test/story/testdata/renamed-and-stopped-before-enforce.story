# The renamed service is stopped while its former name is enforced. It must not start enforced unannounced.
platform cni
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
bulkhead protect --accept traffic,start,job -n shop
release shop/web rename
stop shop/web
bulkhead protect --accept traffic,start,job shop/web
scale shop/web 1
