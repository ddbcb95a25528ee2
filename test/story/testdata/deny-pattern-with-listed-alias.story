platform cni
deploy shop/web tier=front
calls shop/web www.assets.example 443
traffic
policy lookups shop 656
finish shop narrow
bulkhead deny shop/web *.assets.example 443
