# The second version selects every pod. Server-side apply must not turn its selector into null.
platform team
deploy shop/web tier=front
deploy shop/db tier=data stateful
calls shop/web shop/db 5432
deploy shop/api tier=front
calls shop/web shop/api 8080
calls shop/api shop/db 5432
policy random shop 370
policy random shop 818
