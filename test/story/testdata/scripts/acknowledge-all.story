# A script acknowledges all listed alerts while the emergency switch is on.
platform cni
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
script protect -n shop --accept traffic,start --yes
script protect -n shop --accept traffic,start --yes
stranger shop/db shop/web 8080
script mode --all learn --yes
script alerts
script alerts ack ALERTS
script alerts
script mode --lift --yes
