platform cni
deploy shop/web tier=front
calls shop/web www.assets.example 443
traffic
finish shop keep
bulkhead allow shop/web edge0.cdn.example 443
bulkhead deny shop/web www.assets.example 443
