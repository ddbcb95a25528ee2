# Each removal raises one alert, whose command restores the matrix. It also hits a job that has no pod.
platform kubernetes
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
deploy shop/backup tier=batch job
calls shop/backup shop/db 5432
traffic shop/backup
stop shop/backup
traffic
finish shop keep
lose shop annotation
lose shop policy
lose shop wide-rule
lose shop namespace
bulkhead mode enforce -n shop --yes
bulkhead mode shop/web default --yes
bulkhead mode shop/db default --yes
lose shop label
scale shop/backup 1
traffic
