# A script protects two projects, and uses the emergency switch.
platform compose
deploy shop/web tier=front published
deploy shop/db tier=data
deploy ops/mon tier=front
calls 203.0.113.77 shop/web 8080
calls shop/web shop/db 5432
calls ops/mon shop/web 8080
traffic
script protect -n blog
script exposure -n blog
script flows forget shop/later --yes
script protect -n shop --accept traffic,start
script protect -n shop --accept traffic,start --answer published:default/shop-web:TCP/8080=outside --yes
script protect -n ops --accept traffic,start --yes
script protect -n shop --accept traffic,start --answer published:default/shop-web:TCP/8080=outside --yes
script protect -n ops --accept traffic,start --yes
script protect -n shop --accept traffic,start --close --yes
script protect -n shop --prune --yes
script protect shop/web --trial 1h --yes
script undo --yes
script mode --all learn
script protect -n shop --yes
script mode --lift --yes
script flows forget ops/mon --yes
