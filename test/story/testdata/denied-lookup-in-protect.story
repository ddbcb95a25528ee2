platform compose
deploy shop/web tier=front
calls shop/web api.pay.example 443
traffic
finish shop keep
bulkhead protect -n shop --accept traffic,start,job --lookups
bulkhead protect -n shop --accept traffic,start,job --lookups
stranger shop/web db.vendor.example 443
bulkhead protect -n shop --accept traffic,start,job
