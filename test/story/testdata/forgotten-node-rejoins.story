# The user forgets the node of web while only its daemon is dead. After the advice of status, web can call api as before.
platform kubernetes
add-node
deploy shop/web tier=front
deploy shop/api tier=front host=2
calls shop/web shop/api 8080
traffic
finish shop narrow
forget-node
stranger shop/api shop/web 8080
bulkhead mode --all learn
bulkhead protect -n shop
follow-advice enforce 0
