# The command for a policy that several services share names their project, not the namespace of all projects.
platform compose
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
deploy ops/mon tier=front
traffic
policy same-namespace shop 1
bulkhead protect shop/web --accept traffic,start,job
follow protect 0
