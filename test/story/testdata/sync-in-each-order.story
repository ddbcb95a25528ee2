# Controllers reorganize generated policies, first in an open namespace, and apply releases together with their rules.
platform folder
deploy shop/web tier=front
deploy shop/api tier=front
deploy shop/job tier=batch
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
bulkhead protect shop/db --out policies --accept traffic --accept start
bulkhead protect shop/db --out policies --accept traffic --accept start
stranger shop/api shop/db 5432
keep-calling
sync argo rename seamless
sync-release argo shop/api shop/db
sync-release flux shop/job shop/db
sync flux rename seamless
sync argo split
sync argo merge seamless
