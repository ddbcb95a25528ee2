# The calls that follow "allow" look up names while the list is a shadow, less than a second before it would become active.
platform cni
deploy shop/web tier=front
calls shop/web 198.51.100.20 443
traffic
finish shop keep
bulkhead protect --accept traffic,start,job --lookups -n shop
bulkhead allow shop/web 198.51.100.128/25 443
calls shop/web api.pay.example 443
traffic
bulkhead protect --accept traffic,start,job --lookups -n shop
