# A narrowing that records an answer also writes its rule, although it removes no permission on that port.
platform folder
deploy shop/web tier=front published
deploy shop/db tier=data
calls shop/web shop/db 5432
deploy ops/mon tier=front
calls ops/mon shop/web 8080
deploy ops/db tier=data
deploy shop/backup tier=batch job
calls shop/backup shop/db 5432
traffic
policy random shop 952
finish shop narrow
