# A script applies its unchanged folder at every release. Lookups were restricted in between.
platform cni
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
calls shop/web api.pay.example 443
traffic
script policy generate -n shop --out policies
script policy apply -f policies --mode enforce --yes
script protect -n shop --lookups --yes
script protect -n shop --lookups --yes
script policy apply -f policies --mode enforce --yes
