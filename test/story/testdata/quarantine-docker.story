# In quarantine, a container cannot look names up through Docker's resolver either.
platform dockerd
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
calls shop/web api.pay.example 443
traffic
quarantine shop/web new-replica
