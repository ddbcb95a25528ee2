# A script protects services beside a wide policy, narrows that, and restricts their lookups.
platform cni
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
calls shop/web api.pay.example 443
traffic
policy same-namespace shop 1
script mode enforce -n shop --yes
script protect -n shop --accept traffic,start --yes
script protect -n shop --accept traffic,start --yes
script protect -n shop --accept traffic,start --answer wide:shop/shop-same-namespace:NetworkPolicy=narrow --yes
script protect -n shop --accept traffic,start --answer wide:shop/shop-same-namespace:NetworkPolicy=narrow --yes
script protect -n shop --lookups --yes
script protect -n shop --lookups --yes
script undo --yes
