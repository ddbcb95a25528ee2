# A script protects a service although it answers on changing ports.
platform cni
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
call-scattered-ports shop/web shop/db
script protect -n shop --accept traffic,start --yes
script protect -n shop --accept traffic,start --yes
