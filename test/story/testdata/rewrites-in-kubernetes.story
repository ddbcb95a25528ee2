platform kubernetes
deploy shop/web tier=front
deploy shop/db tier=data cluster-ip
calls shop/web shop/db 5432
calls shop/web api.pay.example 443
traffic
finish shop keep
stranger 198.51.100.20 shop/db 8080
keep-calling
rewrite split
rewrite rename
rewrite swap
rewrite merge
bulkhead policy rollback
