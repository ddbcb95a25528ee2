# The crash loses the edge of shop/new, and the kernel does not log a peer again that it still remembers.
platform cni
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
restart-daemon stop
deploy shop/new tier=front
calls shop/new shop/db 5432
traffic shop/new
restart-daemon kill
traffic shop/new
finish shop keep
