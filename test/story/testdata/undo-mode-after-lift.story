platform compose
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
finish shop keep
bulkhead mode --all learn
bulkhead mode shop/db alert
bulkhead mode --lift
bulkhead undo 4
bulkhead mode -n shop
