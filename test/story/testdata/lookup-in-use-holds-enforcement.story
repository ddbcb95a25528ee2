# Protect waits for a decision on a lookup that a shared list lacks, and its printed denial ends the wait.
platform compose
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
bulkhead protect --accept traffic,start,job -n shop
policy shared-lookups shop 1
stranger shop/web db.vendor.example lookup
bulkhead protect --accept traffic,start,job -n shop
follow deny 0
finish shop keep
