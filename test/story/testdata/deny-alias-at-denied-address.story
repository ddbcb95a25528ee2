platform compose
deploy shop/web tier=front
calls shop/web www.assets.example 443
traffic
finish shop keep
bulkhead deny shop/web 198.51.100.150 443 -n shop
traffic
stranger shop/web www.assets.example 443
bulkhead protect --dry-run -n shop
follow-advice record 0
bulkhead deny shop/web edge0.cdn.example TCP/443
follow deny 0
