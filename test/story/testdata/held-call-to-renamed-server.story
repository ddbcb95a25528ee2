# Only the trial allows the call to the new name, and the generated rule for the old one selects both.
platform cni
deploy shop/db tier=data stateful
deploy shop/api tier=front
calls shop/api shop/db 5432
traffic
policy random shop 955
bulkhead mode enforce -n shop
finish shop narrow
traffic
release shop/db rename rules=with
bulkhead protect --trial 1h api -n shop
traffic
finish shop narrow
