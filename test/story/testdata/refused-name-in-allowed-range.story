platform compose
deploy shop/web tier=front
calls shop/web 198.51.100.20 443
traffic
finish shop keep
bulkhead allow shop/web 198.51.100.128/25 443
bulkhead deny shop/web db.vendor.example 443
bulkhead protect --accept traffic,start,job -n shop
follow deny 0
