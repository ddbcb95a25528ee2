# The advice to close a namespace is composed before a typed answer is stored, and must not repeat it as a flag.
platform two-hosts
network
deploy shop/web tier=front cookie=0089cd0008ee0001010000004da3439d3c9392ef76e42aba
deploy shop/db tier=data stateful cluster-ip host=2
policy https shop 181
attend shop keep

