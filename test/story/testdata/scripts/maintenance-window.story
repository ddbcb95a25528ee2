# A script opens a protected namespace for a maintenance window, and returns it to its default.
platform kubernetes
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
script protect -n shop --accept traffic,start --yes
script protect -n shop --accept traffic,start --yes
script mode -n shop alert --yes
script mode -n shop default --yes
script mode -n shop
