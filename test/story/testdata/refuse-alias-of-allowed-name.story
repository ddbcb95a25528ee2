# No rule can deny the target of an allowed name, so protect advises a refusal for it, and a denial for the other names.
platform cni
deploy shop/web tier=front
calls shop/web www.assets.example 443
traffic
keep-calling
finish shop keep
bulkhead deny shop/web 198.51.100.128/25 443 -n shop
bulkhead protect --dry-run -n shop
follow deny 0
bulkhead protect --dry-run -n shop
follow-advice record 0
bulkhead protect --dry-run -n shop
