platform compose
deploy shop/web tier=front
wait 1ms
deploy tmp/once tier=batch
delete tmp/once
bulkhead exposure
