platform cni
deploy shop/web tier=front
calls shop/web api.pay.example 443
traffic
finish shop keep
keep-calling
rewrite widen
rollback 1
