# The new container has not resolved the name yet.
platform compose
deploy shop/web tier=front
calls shop/web api.pay.example 443
traffic
policy bogons shop 1
finish shop keep
restart shop/web
traffic
