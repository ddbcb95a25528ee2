# The advice for a lower mode does not enforce policies that were narrowed with it.
platform kubernetes
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
finish shop keep
lose-narrowed shop
traffic
