# A name whose call was denied holds up no list of lookups, and raises no question afterwards.
platform compose
deploy shop/web tier=front
calls shop/web api.pay.example 443
calls shop/web db.vendor.example 443
traffic
finish shop keep
bulkhead deny shop/web db.vendor.example 443
bulkhead protect -n shop --accept traffic,start,job --lookups
traffic
bulkhead protect -n shop --accept traffic,start,job --lookups
traffic
bulkhead protect -n shop --accept traffic,start,job
