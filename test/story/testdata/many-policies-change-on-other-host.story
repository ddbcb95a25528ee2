# The parts of each change reach the second host separately.
platform two-hosts
network lossy
deploy shop/web tier=front host=2
deploy shop/api tier=front host=2
deploy shop/db tier=data host=2
calls shop/web shop/api 8080
calls shop/api shop/db 5432
traffic
finish shop keep
keep-calling
audit
rewrite split
rewrite swap
rewrite rename
rewrite swap
rewrite merge
