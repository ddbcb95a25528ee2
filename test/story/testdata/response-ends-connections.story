# A response closes connections that pass before and after it. The history shows them as denied.
platform compose
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
keep-calling
bulkhead deny shop/db shop/web 8080
audit
respond keep shop/db shop/web 8080
