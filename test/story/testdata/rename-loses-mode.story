# The mode was set for the service's name, so the renamed service would not be enforced.
platform compose
deploy shop/db tier=data
traffic
policy random shop 130
bulkhead mode enforce -n shop
release shop/db rename
