platform cni
network dual-stack
deploy shop/web tier=front
calls shop/web api.pay.example 443
calls shop/web 2001:db8:16::20 443
traffic
policy outside shop 428
bulkhead mode enforce -n shop
stranger shop/web api.pay.example 443
bulkhead protect --dry-run -n shop
follow deny 0
