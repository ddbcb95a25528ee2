# Another tool has written a policy just before protect enforced it. That is no part of the loss, so the alert advises the undo.
platform kubernetes
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
policy lookups shop 727
policy outside shop 632
finish shop keep
lose shop namespace
