# A renamed service loses its mode with its label. The alert suggests the mode only once the label is back, because a policy
# isolates the pods that lack it.
platform kubernetes
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
finish shop keep
release shop/web rename rules=with
policy default-deny shop 597
lose shop pod-label
