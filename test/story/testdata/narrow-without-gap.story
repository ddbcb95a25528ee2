# The rule for the outside host moves from the NetworkPolicy to a new Policy.
platform kubernetes
deploy shop/web tier=front
calls shop/web api.pay.example 443
traffic
policy https shop 1
bulkhead mode enforce -n shop
finish shop narrow
