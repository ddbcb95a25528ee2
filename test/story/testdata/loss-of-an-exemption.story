# A service that is deleted together with its wide rule raises no alert when both are installed again, in either order.
# Nor does a new name for the rule.
platform kubernetes
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
finish shop keep
lose-exemption shop/web
traffic
