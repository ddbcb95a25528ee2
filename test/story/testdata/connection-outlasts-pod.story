# The history blames no policy for a connection that is closed because its server's pod has ended.
platform compose
deploy shop/web tier=front
deploy ops/dns tier=infra resolver
calls shop/web ops/dns 8080
traffic
finish shop keep
keep-calling
restart ops/dns
audit
