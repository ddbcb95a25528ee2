# A script polls for what has not started, and has one list of answers and risks for all projects.
platform compose
deploy shop/web tier=front published
deploy shop/db tier=data
deploy ops/mon tier=front
calls 203.0.113.77 shop/web 8080
calls shop/web shop/db 5432
calls ops/mon shop/web 8080
traffic
script protect -n ops --accept traffic,start --yes
script protect -n ops --accept traffic,start --yes
script workloads -n blog
script graph -n blog
script alerts -n blog
script mode -n blog
script policy get -n blog
script policy history -n blog
script flows --service shop/later
script review --service shop/later
script workloads --service default/ops-mon -n shop
script exposure default/ops-mon -n shop
script policy generate --service shop/later
script policy generate -n ops --answer published:default/shop-web:TCP/8080=outside
script protect -n ops --accept job:ops/backup,start:shop/db --answer published:default/shop-web:TCP/8080=outside
script protect -n ops --answer hosts:default/ops-backup:TCP/443=observed
script protect -n ops --prune --answer wide:default/ops-mon=keep
script policy generate -n ops --out policies
script protect -n ops --out policies --take-over --answer published:default/shop-web:TCP/8080=outside
script policy simulate -f policies --strict --answer published:default/shop-web:TCP/8080=outside
script mode --all learn
script protect -n ops --prune --yes
script protect -n ops --lookups --yes
script protect ops/mon --trial 1h --yes
