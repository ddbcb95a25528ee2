platform compose-folder
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
refuse-unused shop/web shop/db
