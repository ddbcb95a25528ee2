# A team's protect waits for a decision on a lookup that a shared list lacks, and its printed permission ends the wait.
platform team
deploy shop/web tier=front
traffic
policy shared-lookups shop 458
policy tier shop 778
stranger shop/web db.vendor.example lookup
bulkhead protect --accept traffic,start,job -n shop
bulkhead protect --accept traffic,start,job -n shop
follow allow 0
finish shop keep
