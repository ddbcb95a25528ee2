platform compose
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
finish shop keep
regret-mode shop/db alert
