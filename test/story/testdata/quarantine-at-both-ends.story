# A team sets a quarantine once it may. Enforced peers refuse a replica whose node has no daemon yet.
platform team
deploy shop/web tier=front
deploy shop/api tier=front
deploy shop/db tier=data
calls shop/web shop/api 8080
calls shop/api shop/db 5432
traffic
finish shop keep
quarantine shop/api replica-without-daemon
