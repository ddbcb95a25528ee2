# A CI job runs the image that Compose has built for a service. It is a stranger to the database of that service.
platform compose
deploy shop/api tier=front image=shop/api
deploy shop/db tier=data
calls shop/api shop/db 5432
traffic
finish shop narrow
deploy ci/build job gitlab image=shop/api
stranger ci/build shop/db 5432
await-alert denied
restart shop/api
traffic
