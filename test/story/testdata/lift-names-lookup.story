# The preview of a lift names a lookup that passed only under the emergency switch.
platform cni
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
calls shop/db api.pay.example 443
traffic
finish shop narrow
bulkhead protect --accept traffic,start,job --lookups -n shop
bulkhead protect --accept traffic,start,job --lookups -n shop
emergency stranger shop/web db.vendor.example lookup
