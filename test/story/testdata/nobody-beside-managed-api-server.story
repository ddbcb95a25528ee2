# A managed API server has an address of the world. Its rule does not defeat the answer that nobody outside may call.
platform folder
network managed
deploy shop/web tier=front
deploy shop/db tier=data host=2
calls 203.0.113.77 shop/web 8080
traffic
policy port-53 shop 79
unidentified shop/db nobody
