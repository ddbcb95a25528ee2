# On this kernel, an interface with a BPF program has no guard. A traced packet must still be reported as passing.
platform compose
network unguarded
kernel ubuntu-22.04
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
keep-calling
finish shop keep
emergency restart shop/web
