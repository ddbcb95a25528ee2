# A restarted daemon read the promotion of a shadow object as two edits, and gave its change another number.
platform folder
add-node
deploy shop/web tier=front
calls shop/web api.pay.example 443
traffic
bulkhead protect --accept traffic,start,job -n shop --out policies
bulkhead protect --accept traffic,start,job -n shop --out policies
bulkhead protect -n shop --lookups --out policies
bulkhead protect -n shop --lookups --out policies
bulkhead policy history
restart-daemon stop
replace-node 1 drained
