# Server-side apply refuses a file in which the lookups lose their only field.
platform folder
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
finish shop narrow
bulkhead protect --accept traffic,start,job --lookups -n shop --out policies
bulkhead protect --accept traffic,start,job --lookups -n shop --out policies
bulkhead allow shop/web www.assets.example lookup --out policies
bulkhead deny shop/web *.assets.example lookup -n shop --out policies
