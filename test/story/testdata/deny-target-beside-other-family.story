# The policy allows every IPv6 address, and the name has only an IPv4 address.
platform cni
network dual-stack
deploy shop/web tier=front
calls shop/web www.assets.example 443
traffic
policy outside shop 721
finish shop keep
follow deny 0
