# The rollback takes the rule of the alias away, and the call keeps passing by that of its target.
platform cni
deploy shop/web tier=front
calls shop/web www.assets.example 443
traffic
finish shop keep
bulkhead allow shop/web edge0.cdn.example 443
bulkhead deny shop/web www.assets.example 443
bulkhead undo
bulkhead policy rollback 4
