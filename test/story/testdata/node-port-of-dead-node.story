# Only the dead daemon of n1 could see that the client calls the node port of n3. The answer nobody must not cut the
# client off, and db is enforced meanwhile.
platform kubernetes
add-node
deploy ops/client tier=batch
deploy shop/web tier=front node-port host=2
deploy shop/db tier=data host=2
add-node
calls shop/web shop/db 5432
traffic
bulkhead protect --accept traffic,start,job shop/db
node-port ops/client shop/web 3 dead
traffic
