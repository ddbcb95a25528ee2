# The wide policy also carries the mode of a job that is not running when the policy is removed.
platform compose-folder
deploy shop/web tier=front
deploy shop/db tier=data
deploy shop/api tier=front
deploy shop/backup tier=front job
calls shop/web shop/db 5432
calls shop/web shop/api 8080
calls shop/backup shop/db 5432
traffic
policy tier shop 980
bulkhead protect -n shop --accept traffic,start,job --out policies
bulkhead protect -n shop --accept traffic,start,job --out policies
stop shop/backup
bulkhead protect -n shop --accept traffic,start,job --out policies --answer wide:default/shop-tier:NetworkPolicy=remove
scale shop/backup 1
