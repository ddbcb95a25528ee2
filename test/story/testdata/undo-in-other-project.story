platform compose
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
deploy ops/mon tier=front
policy default-deny ops 117
bulkhead undo -n shop
