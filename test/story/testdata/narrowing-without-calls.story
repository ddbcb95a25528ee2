# shop/db has made no call, so nothing can be generated for its egress, and protect does not ask about it.
platform cni
deploy shop/db tier=data
policy tier shop 108
bulkhead mode enforce -n shop
finish shop narrow
finish shop narrow
