# The former name is that of the application. Enforcing it must not enforce the new Deployment unannounced.
platform cni
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
bulkhead protect --accept traffic,start,job -n shop
release shop/web rename
bulkhead protect --accept traffic,start,job shop/web
