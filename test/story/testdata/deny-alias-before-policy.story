# The client also looks up the target of the alias, so its calls are recorded under both names.
platform cni
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
calls shop/web www.assets.example 443
traffic
bulkhead deny shop/web www.assets.example 443
finish shop keep
follow-advice deny 0
finish shop keep
