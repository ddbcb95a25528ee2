# A list of lookups cannot stop a query during a trial, so deny has to say that.
platform cni
deploy shop/db tier=data
calls shop/db api.pay.example 443
traffic
finish shop narrow
bulkhead protect --accept traffic,start,job --lookups -n shop
bulkhead protect --accept traffic,start,job --lookups -n shop
bulkhead deny shop/db api.pay.example 443
bulkhead protect --trial 1h db -n shop
bulkhead deny shop/db api.pay.example lookup
