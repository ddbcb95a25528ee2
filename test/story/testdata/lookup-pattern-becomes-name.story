# The second list keeps one name of the first list's pattern, so the printed loss must leave that name out.
platform cni
deploy shop/db tier=data
deploy shop/api tier=front
calls shop/api shop/db 5432
policy lookups shop 1
policy lookups shop 90
