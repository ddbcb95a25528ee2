# In Kubernetes, a quarantine is an annotation of the Namespace.
platform kubernetes
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
quarantine shop/web new-replica
quarantine shop/db restart-daemon
