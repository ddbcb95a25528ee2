# The plugin is upgraded before or after the daemons.
platform kubernetes
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
script workloads -n shop --service web
script workloads -n shop --service later
script policy generate -n shop --out policies --with-evidence
script policy apply -f policies --yes
script mode shop/db enforce --yes
script allow shop/web shop/db 8080
script deny shop/web shop/db 5432
script undo -n shop --yes
script policy history -n shop
script protect -n shop --accept traffic,start --yes
script export
