platform cni
deploy shop/web tier=front
deploy shop/api tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
calls shop/api shop/db 5432
traffic
finish shop narrow
respond keep shop/web shop/api 8080
respond ack shop/api shop/web 8080
traffic
promote deny shop 1
bulkhead undo
