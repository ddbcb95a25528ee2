# A pattern allows the new call, so the alert does not advise its denial by name, which only leads to the command that denies the address.
platform compose
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
bulkhead mode enforce -n shop
calls shop/web api.pay.example 443
traffic
await-alert new-edge
policy outside shop 373
bulkhead alerts -n shop
follow deny 0 if-printed
decide-alert deny held
follow deny 0
