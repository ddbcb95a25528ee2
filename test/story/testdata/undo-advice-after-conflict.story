# An alert does not advise undoing the change that began to deny a call if a later change conflicts with that undo.
platform compose
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
policy default-deny shop 884
bulkhead mode shop/db alert
stranger shop/web shop/db 5432
await-alert denied
bulkhead mode shop/db enforce
show-alert 0
follow-advice undo 0 if-printed
