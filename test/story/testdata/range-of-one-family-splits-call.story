# The range admits the pods of the other namespace over one address family only.
platform cni
network dual-stack
deploy shop/web tier=front
deploy ops/web tier=front
policy random shop 371
bulkhead mode enforce -n shop
audit
# Policy now denies both families, but the client does not enforce.
policy default-deny ops 570
