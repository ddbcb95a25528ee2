# A call that is allowed while both ends are open keeps its rules through their first policies, and can be denied afterwards.
platform cni
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
bulkhead allow shop/db shop/web 8080
finish shop narrow
bulkhead deny shop/db shop/web 8080
