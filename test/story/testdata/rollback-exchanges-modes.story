# Only the client blocks the stranger's call before the rollback, and only the server after it. The preview must list it.
platform two-hosts
network lossy
deploy shop/web tier=front
deploy shop/db tier=data host=2
traffic
policy default-deny shop 2
bulkhead mode shop/web alert
bulkhead mode shop/db enforce
bulkhead mode shop/web enforce
bulkhead mode shop/db alert
stranger shop/web shop/db 5432
keep-calling
bulkhead policy rollback 3
