# The deny withdraws the answer, so only a new one may open the port when a wide policy is narrowed.
platform cni
deploy shop/web tier=front published
deploy shop/db tier=data
calls shop/web shop/db 5432
deploy ops/mon tier=front
calls ops/mon shop/web 8080
traffic
bulkhead protect -n shop --accept traffic,start,job --answer published:shop/web:TCP/8080=outside
finish shop keep
bulkhead deny world shop/web 8080
policy same-namespace shop 1
finish shop narrow
