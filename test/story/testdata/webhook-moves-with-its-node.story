# The new publisher surveys the cluster before the pod of the webhook has started on the next node. The team's plan must still
# admit the API server.
platform team
network managed
add-node
deploy shop/web tier=front
deploy shop/db tier=data host=2
calls shop/web shop/db 5432
traffic
replace-node 1 drained reuse
