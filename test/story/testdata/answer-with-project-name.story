platform compose
deploy shop/web tier=front published
calls 203.0.113.77 shop/web 8080
traffic
bulkhead protect -n shop --accept traffic,start,job --answer published:shop/web:TCP/8080=addresses
