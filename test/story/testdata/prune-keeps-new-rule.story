# A rule that was never used is not idle until it is older than the limit.
platform compose-folder
deploy shop/web tier=front
deploy shop/db tier=data
deploy ops/mon tier=front
deploy ops/db tier=data
calls ops/mon ops/db 5432
bulkhead protect --accept traffic,start,job --close -n shop --out policies
bulkhead allow shop/web ops/db 8080 --out policies
traffic
bulkhead protect --accept traffic,start,job --prune -n ops --out policies
bulkhead protect --accept traffic,start,job -n ops --out policies
