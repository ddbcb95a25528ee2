platform cni
network dual-stack
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
finish shop keep
bulkhead allow shop/web ::/0 443
