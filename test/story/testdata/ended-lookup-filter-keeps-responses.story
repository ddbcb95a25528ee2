# The filter in the namespace ends and returns while rules for names keep DNS responses in the queue.
platform compose
network unguarded holder
deploy shop/web tier=front
calls shop/web api.pay.example 443
traffic
finish shop keep
bulkhead protect --accept traffic,start,job --lookups -n shop
bulkhead protect --accept traffic,start,job --lookups -n shop
keep-calling
audit
bulkhead policy delete shop-web-lookups
bulkhead undo
bulkhead policy delete shop-web-lookups
audit
restart-daemon stop
