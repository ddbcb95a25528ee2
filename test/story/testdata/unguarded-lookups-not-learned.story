# Without a guard no DNS answer is read, so the list of lookups lacks the names in use.
platform compose
network unguarded
deploy shop/web tier=front
calls shop/web api.pay.example 443
traffic
finish shop keep
bulkhead protect -n shop --accept traffic,start,job --lookups
bulkhead protect -n shop --accept traffic,start,job --lookups
