# The client's policy denies the call first, and a Deny rule of the server does so too.
platform cni
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
policy deny shop 543
finish shop keep
stranger shop/db shop/web 8080
bulkhead alerts -n shop
follow allow 0 if-printed
