# Only the client is isolated when the call is allowed. The server's first policy must keep it too.
platform cni
deploy shop/web tier=front
deploy shop/db tier=data
deploy shop/api tier=front
calls shop/web shop/db 5432
calls shop/api shop/db 5432
traffic
bulkhead protect --accept traffic,start,job shop/web
bulkhead allow shop/web shop/api 8080 --for 2h
finish shop keep
