# A team sets modes in its policies. The promotion that removes the wide one has to keep its mode.
platform team
deploy shop/web tier=front
deploy shop/db tier=data
deploy shop/api tier=front
calls shop/web shop/db 5432
calls shop/web shop/api 8080
calls shop/api shop/db 5432
traffic
policy tier shop 980
finish shop remove
