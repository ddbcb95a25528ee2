# The lower mode of a namespace replaces the modes that protect gave to its services, and default must restore them.
platform kubernetes
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
finish shop keep
maintenance shop alert
maintenance shop learn
traffic
