# The cluster-wide Deny rule has the priority 2000, so the team's rule opens the call, and its effect shows that.
platform team
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
policy bogons shop 821
stranger shop/web 203.0.113.77 443
bulkhead allow shop/web world 443 -n shop
