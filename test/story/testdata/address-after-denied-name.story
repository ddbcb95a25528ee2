# The alert already has a call to the name, which is allowed by now. A call to its address is another one.
platform cni
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
finish shop narrow
stranger shop/web db.vendor.example 443
decide-alert allow
restart shop/web
by-address shop/web db.vendor.example allow
