# Denying an address stops the calls to a name only until that name moves.
platform cni
network holder
kernel ubuntu-22.04
deploy shop/web tier=front
calls shop/web www.assets.example 443
traffic
bulkhead protect --accept traffic,start,job -n shop
follow-advice protect 2
restart shop/web
by-address shop/web www.assets.example allow
move www.assets.example
show-alert 0
follow-advice deny 0
