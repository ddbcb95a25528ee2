platform compose
deploy shop/web tier=front
calls shop/web www.assets.example 443
traffic
finish shop keep
bulkhead protect -n shop --accept traffic,start,job --lookups
bulkhead protect -n shop --accept traffic,start,job --lookups
move www.assets.example
traffic
