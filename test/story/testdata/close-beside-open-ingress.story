# The policy restricts only egress, so closing the project would cut off the visitor.
platform compose
deploy shop/web tier=front
calls 198.51.100.20 shop/web 8080
traffic
policy outside shop 37
bulkhead mode enforce -n shop
bulkhead protect --accept traffic,start,job -n shop
follow protect 0
finish shop narrow
bulkhead protect --accept traffic,start,job -n shop
follow protect 0
