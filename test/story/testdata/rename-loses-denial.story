platform folder
deploy shop/web tier=front
deploy shop/api tier=front
calls shop/web shop/api 8080
traffic
finish shop narrow
release shop/web rename
bulkhead deny shop/webx shop/api 8080 --out policies
release shop/web rename
