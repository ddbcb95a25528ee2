# shop/web has no calls, so no answer could isolate its ingress. Once its egress is narrowed, a terminal asks no more.
platform two-hosts
network
deploy shop/web tier=front
policy https shop 903
attend shop narrow
