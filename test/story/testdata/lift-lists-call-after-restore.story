# The kernel has logged the call before the restore, so only its counters show that it passes under the switch.
platform compose
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
finish shop narrow
backup
bulkhead allow shop/web shop/db TCP/8080
stranger shop/web shop/db 8080
restore
stranger shop/web shop/db 8080
emergency stranger shop/web shop/db 8080
