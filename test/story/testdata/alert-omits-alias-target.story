# The target was looked up before the policy, which allows only its alias.
platform compose
deploy shop/web tier=front
calls shop/web www.assets.example 443
traffic
policy outside shop 600
bulkhead mode enforce -n shop
stranger shop/web api.pay.example 443
traffic
bulkhead protect --dry-run -n shop
stranger shop/web 203.0.113.77 443
wait 2s
bulkhead alerts -n shop
follow deny 0
