# The rules that the check writes allow the new call, and no other.
platform compose
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 8080
traffic
finish shop keep
release shop/web shop/db rules=first
