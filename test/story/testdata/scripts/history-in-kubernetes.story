# A script selects changes by their cause.
platform kubernetes
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
script policy generate -n shop --out policies
script policy apply -f policies --yes
script mode shop/db enforce --yes
script allow shop/web shop/db 8080 --yes
policy default-deny shop 1
script undo --yes
script policy history
script policy history -n shop
