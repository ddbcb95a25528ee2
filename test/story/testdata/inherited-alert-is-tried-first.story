# The only service has a NetworkPolicy, and inherits mode alert. The first run gives it that mode, and the second enforces it.
platform kubernetes
deploy shop/web tier=front
calls shop/web api.pay.example 443
traffic
bulkhead mode alert -n shop
policy https shop 1
finish shop keep
