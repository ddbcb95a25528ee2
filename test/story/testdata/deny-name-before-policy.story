platform cni
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
calls shop/web api.pay.example 443
calls shop/db api.pay.example 443
traffic
bulkhead deny shop/web api.pay.example 443
bulkhead mode shop/db enforce
bulkhead deny shop/db api.pay.example 443
finish shop keep
