platform kubernetes
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
bulkhead mode shop/db enforce
emergency traffic
follow undo 0
bulkhead mode shop/db alert
bulkhead mode -n shop enforce
bulkhead mode -n shop enforce
bulkhead mode --lift
