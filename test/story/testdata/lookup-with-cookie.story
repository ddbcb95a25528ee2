platform compose
deploy shop/web tier=front cookie=010100012000000001000000a0ba7dbc3beda7eba0d731f8
calls shop/web api.pay.example 443
traffic
finish shop keep
bulkhead protect -n shop --accept traffic,start,job --lookups
bulkhead protect -n shop --accept traffic,start,job --lookups
