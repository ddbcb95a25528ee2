# A client may be an ended job, and the answer decides whether its address gets a rule.
platform compose
deploy shop/web tier=front
deploy shop/db tier=data
deploy ops/db tier=data
calls shop/web shop/db 5432
traffic
unidentified shop/db nobody
unidentified ops/db addresses
