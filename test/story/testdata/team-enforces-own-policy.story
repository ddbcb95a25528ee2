# The mode is in the policy, so the request of the step names none.
platform team
deploy shop/db tier=data
deploy shop/api tier=front
calls shop/api shop/db 5432
calls shop/db 198.51.100.20 443
policy random shop 186
traffic
finish shop keep
