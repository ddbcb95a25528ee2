platform cni
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
start-unattended shop/web starts
policy default-deny shop 117
start-unattended shop/db starts
bulkhead mode shop/db enforce
start-unattended shop/web waits
audit
bulkhead mode shop/db learn
start-unattended shop/web starts
audit
