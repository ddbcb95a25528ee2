# A shared policy also isolates a job between its runs. The job needs a policy of its own before the shared one can go.
platform cni
deploy shop/web tier=front published
deploy shop/db tier=data
calls shop/web shop/db 5432
deploy shop/api tier=data
calls shop/web shop/api 8080
calls shop/api shop/db 5432
deploy shop/backup tier=batch job
calls shop/backup shop/db 5432
traffic shop/backup
stop shop/backup
calls shop/web api.pay.example 443
calls shop/web www.assets.example 443
traffic
policy random shop 407
policy same-namespace shop 592
bulkhead mode enforce -n shop
finish shop remove
