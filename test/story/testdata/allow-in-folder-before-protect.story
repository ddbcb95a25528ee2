platform folder
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
deploy ops/mon tier=front
calls ops/mon shop/web 8080
traffic
finish shop keep
bulkhead allow ops/mon shop/db 5432 --out policies
finish ops keep
