# shop/db has made no call, so nothing can be generated for its egress, and protect says so.
platform cni
deploy shop/db tier=data
policy tier shop 108
bulkhead mode enforce -n shop
finish shop narrow
finish shop narrow
