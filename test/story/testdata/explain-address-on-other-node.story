# The Kubernetes API and the node of a pod identify it differently, so explain did not find the names that the pod knows.
platform kubernetes
add-node
deploy shop/web tier=front
deploy shop/api tier=data host=2
calls shop/web shop/api 8080
calls shop/api api.pay.example 443
traffic
finish shop keep
bulkhead explain shop/api 198.51.100.130 443
