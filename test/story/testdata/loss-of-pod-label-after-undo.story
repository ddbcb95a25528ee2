# The label changes before the watcher has read the undo in the journal. The alert names only what the label took, so its
# command restores the label.
platform kubernetes
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
create-deployment shop
traffic
finish shop keep
bulkhead protect --accept traffic,start,job --lookups -n shop --yes
bulkhead protect --accept traffic,start,job --lookups -n shop --yes
follow-advice undo 0
lose shop pod-label
