# The user keeps a policy that leaves the calls to shop/web open. Closing the namespace would break one, so exposure does not
# suggest that.
platform cni
deploy shop/web tier=front
deploy shop/db tier=data
deploy ops/mon tier=front
calls shop/web shop/db 5432
calls ops/mon shop/web 8080
policy outside shop 548
traffic
finish shop keep
bulkhead exposure -n shop
follow-advice protect 2
