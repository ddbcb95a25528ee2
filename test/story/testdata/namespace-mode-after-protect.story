# protect gives each service a mode of its own, which must not defeat the lower mode of the namespace.
platform kubernetes
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
finish shop keep
bulkhead mode alert -n shop
bulkhead undo
