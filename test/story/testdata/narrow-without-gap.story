# The rule for web moves from the NetworkPolicy to a new Policy.
platform kubernetes
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
policy same-namespace shop 1
bulkhead mode enforce -n shop
finish shop narrow
