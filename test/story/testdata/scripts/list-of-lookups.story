# A runbook ends the restriction of one service's lookups by deleting its list.
platform cni
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
calls shop/web api.pay.example 443
traffic
script protect -n shop --accept traffic,start --yes
script protect -n shop --accept traffic,start --yes
script protect -n shop --lookups --yes
script protect -n shop --lookups --yes
stranger shop/web db.vendor.example lookup
await-alert denied-lookup
script flows
script policy get shop/web-lookups
script policy delete shop/web-lookups --yes
