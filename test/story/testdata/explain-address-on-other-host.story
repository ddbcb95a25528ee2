platform two-hosts
deploy shop/web tier=front host=2
calls shop/web api.pay.example 443
traffic
finish shop keep
traffic
bulkhead explain shop/web 198.51.100.130 443
