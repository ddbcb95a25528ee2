# Undo refuses to edit a policy that Helm manages, so the alert asks to revert the commit, and then ends.
platform kubernetes
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
finish shop keep
lose shop commit
