# The answer nobody cuts off no pod that calls a node port, at its own node or at another one.
platform kubernetes
add-node
deploy shop/client tier=batch
deploy shop/web tier=front node-port
deploy ops/api tier=front node-port host=2
node-port shop/client ops/api 1
node-port shop/client shop/web 2
