# The alert names the target of the alias, and the new pod has not looked that up yet.
platform cni
deploy shop/web tier=front
calls shop/web api.pay.example 443
traffic
finish shop narrow
bulkhead deny shop/web world 443 -n shop
stranger shop/web www.assets.example 443
decide-alert allow
restart shop/web
