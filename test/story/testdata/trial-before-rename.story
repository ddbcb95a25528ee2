# The trial is for a name that no pod has yet. It opens the calls of the release that gets this name.
platform cni
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
finish shop narrow
bulkhead mode shop/webx enforce
bulkhead protect shop/webx --trial 30m
release shop/web rename
