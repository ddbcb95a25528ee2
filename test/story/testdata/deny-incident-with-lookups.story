# The incident also has the denied lookups, so its ID names them.
platform cni
deploy shop/web tier=front published
finish shop keep
bulkhead protect --accept traffic,start,job --lookups -n shop
bulkhead protect --accept traffic,start,job --lookups -n shop
audit
bulkhead allow shop/web world 443 -n shop
restart-daemon stop
release shop/web api.pay.example rules=with
decide-alert deny
