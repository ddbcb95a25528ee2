# The client is enforced, and its egress is open. A deny can only record the decision, which protect follows.
platform cni
deploy shop/db tier=data
deploy shop/web tier=front
calls shop/web shop/db 5432
traffic
finish shop narrow
policy shared-lookups shop 1
stranger shop/web db.vendor.example 443
bulkhead allow shop/web db.vendor.example TCP/443
bulkhead policy delete shop/web
bulkhead protect --dry-run -n shop
bulkhead deny shop/web db.vendor.example TCP/443
finish shop narrow
