# The client has looked up the target itself, so that has a rule too. The new pod knows neither name.
platform compose
deploy shop/web tier=front
calls shop/web www.assets.example 443
traffic
finish shop narrow
restart shop/web
bulkhead deny shop/web www.assets.example 443
