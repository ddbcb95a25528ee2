# The answer arrives while a shadow is tried, and the ingress that it is about is still open.
platform cni
deploy shop/web tier=front published
deploy shop/db tier=data
calls shop/web shop/db 5432
deploy ops/mon tier=front
calls ops/mon shop/web 8080
traffic
policy random shop 765
bulkhead protect -n shop --accept traffic,start,job
bulkhead protect -n shop --accept traffic,start,job --answer wide:shop/web=narrow
bulkhead protect -n shop --accept traffic,start,job --answer published:shop/web:TCP/8080=outside
bulkhead protect -n shop --accept traffic,start,job
