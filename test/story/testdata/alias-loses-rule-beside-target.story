# The undo takes the rule of the alias away, and the call keeps passing by that of its target.
platform cni
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
finish shop keep
bulkhead allow shop/web www.assets.example 443
bulkhead allow shop/web edge0.cdn.example 443
bulkhead undo 3
