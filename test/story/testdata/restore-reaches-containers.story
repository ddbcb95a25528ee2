platform compose
network holder
deploy shop/web tier=front
calls shop/web 198.51.100.20 443
traffic
finish shop keep
keep-calling
backup
bulkhead deny shop/web 198.51.100.20 443
restore
