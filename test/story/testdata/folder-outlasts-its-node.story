# Many commits of a folder, whose files are written slowly. The history keeps its numbers after a node is killed.
platform folder
network user-namespace unguarded holder lossy
add-node
deploy shop/web tier=front cookie=23ff79019add010001000000892e4de7fb99b7a245230863
deploy shop/db tier=data cluster-ip host=2
calls shop/web shop/db 5432
deploy shop/backup tier=batch job
calls shop/backup shop/db 5432
traffic shop/backup
stop shop/backup
calls shop/web api.pay.example 443
calls shop/web www.assets.example 443
deploy shop/dns tier=infra resolver
calls shop/dns 192.0.2.53 UDP/53
deploy shop/rec tier=infra recursor
calls shop/dns shop/rec UDP/5335
calls shop/rec 192.0.2.53 UDP/53
use-resolver
restart shop/web
restart shop/db
traffic
keep-calling
bulkhead protect --accept traffic,start,job -n shop --out policies
bulkhead protect -n shop --out policies --accept traffic,start,job --answer shared:shop/dns:UDP/5353=configured
deploy tmp/once tier=batch
delete tmp/once
bulkhead exposure
bulkhead alerts -n shop
stranger 198.51.100.20 shop/rec 8080
decide-alert allow
deploy shop/new tier=front
calls shop/new shop/db 5432
traffic shop/new
bulkhead allow shop/web shop/rec 8080 --out policies
bulkhead protect -n shop --out policies
bulkhead protect -n shop --close-node --out policies
bulkhead protect -n shop --close-node --out policies
traffic
bulkhead protect --accept traffic,start,job --prune -n shop --out policies
scale shop/backup 1
traffic shop/backup
stop shop/backup
release shop/db rename
bulkhead allow shop/web db.vendor.example 443 --out policies
crash shop/rec before
stranger shop/web shop/db 8080
decide-alert allow
bulkhead allow shop/dbx shop/rec 8080 --out policies
bulkhead allow shop/new shop/dbx 8080 -n shop --out policies
traffic
wait 4s
traffic shop/rec
bulkhead protect --accept traffic,start,job --prune --idle 3s -n shop --out policies
replace-node 1 killed
