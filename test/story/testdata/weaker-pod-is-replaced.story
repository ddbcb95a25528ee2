# A service loses nothing when its weaker pod returns, but does when the other pod loses its policy.
platform kubernetes
deploy shop/web tier=front
deploy shop/db tier=data
scale shop/db 2
calls shop/web shop/db 5432
traffic
bulkhead mode enforce -n shop --yes
replace-weaker shop/db
