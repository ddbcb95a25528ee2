# Without persistent tables or a holder, the kernel itself deletes the rules of a learning pod. That is no tampering.
platform cni
kernel ubuntu-22.04
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
keep-calling
restart-daemon stop traffic
