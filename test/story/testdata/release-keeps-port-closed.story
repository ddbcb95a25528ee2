# The recorded answer is older than the deny, so the rules for a release must not open the port again.
platform cni
deploy shop/web tier=front published
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
bulkhead protect -n shop --accept traffic,start,job --answer published:shop/web:TCP/8080=outside
finish shop keep
bulkhead deny world shop/web 8080
release shop/web api.pay.example rules=first
