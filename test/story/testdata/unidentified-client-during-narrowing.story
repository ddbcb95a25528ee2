# A script answers about the client only after a shadow has got a rule for its address.
platform cni
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
policy port-53 shop 99
unidentified shop/db nobody
unidentified shop/db nobody
