# The names override -n, so the printed command must not repeat it.
platform folder
deploy shop/web tier=front
deploy ops/mon tier=front
calls ops/mon shop/web 8080
traffic
bulkhead protect --accept traffic,start,job -n ops --out policies
bulkhead explain ops/mon 198.51.100.20 443 -n shop
follow allow 0
