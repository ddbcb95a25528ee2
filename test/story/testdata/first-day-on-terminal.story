# The quick start beside a chart's policy, which denies one of the application's calls in mode alert.
platform kubernetes
deploy shop/web tier=front published
deploy shop/db tier=data stateful cluster-ip
deploy shop/api tier=front
deploy shop/backup tier=batch job
scale shop/db 2
calls 198.51.100.20 shop/web 8080
calls shop/web shop/db 5432
calls shop/api shop/db 5432
calls shop/backup shop/db 5432
policy chart shop 120
bulkhead mode alert -n shop
traffic
stop shop/backup
keep-calling
attend shop narrow
