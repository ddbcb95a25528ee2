# A new container calls the address of an allowed name without a lookup. The lift blocks that call, so it has to list it.
platform compose
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
calls shop/web api.pay.example 443
traffic
finish shop narrow
restart shop/web
emergency by-address shop/web api.pay.example
