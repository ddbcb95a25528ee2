# The filter in the namespace ends and returns while rules for names keep DNS responses in the queue.
platform compose
network unguarded holder
deploy shop/web tier=front
calls shop/web api.pay.example 443
traffic
finish shop keep
policy shared-lookups shop 1
keep-calling
audit
bulkhead policy delete shop-shared-lookups
bulkhead undo
bulkhead policy delete shop-shared-lookups
audit
restart-daemon stop
