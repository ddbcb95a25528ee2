# A frozen daemon delays no local lookup, and the holder releases the others. Afterwards, new addresses are allowed again.
platform cni
network holder
deploy shop/web tier=front
calls shop/web api.pay.example 443
traffic
finish shop keep
keep-calling
freeze-daemon
move api.pay.example
traffic
