# A stranger has passed under the emergency switch, and is blocked since. The advice that keeps the calls of a later trial
# must not admit the stranger. It follows the advice for each of the three calls.
platform cni
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
finish shop narrow
bulkhead protect -n shop --accept traffic,start --close
emergency stranger 198.51.100.20 shop/db 8080
stranger 198.51.100.20 shop/db 8080
bulkhead protect shop/migrate --trial 1h
deploy shop/migrate tier=batch
calls shop/migrate shop/db 5432
calls shop/migrate shop/web 8080
traffic
bulkhead protect -n shop
follow-advice allow 3
stranger 198.51.100.20 shop/db 8080
