# The rule for the alias's target also lets a replica pass that has not resolved the name yet.
platform cni
deploy shop/web tier=front
calls shop/web www.assets.example 443
traffic
bulkhead protect --accept traffic,start,job -n shop
bulkhead deny shop/web www.assets.example 443
scale shop/web 2
traffic
