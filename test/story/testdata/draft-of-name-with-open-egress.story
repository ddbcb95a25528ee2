# No rule can deny a name while egress is open, so the denial leaves the files as they are.
platform compose-folder
deploy shop/db tier=data
policy lookups shop 224
draft shop/db api.pay.example 443
