# The policies of db and of its client select the label that changes. The advised command restores both.
platform kubernetes
deploy shop/db tier=data
deploy shop/web tier=front
deploy shop/api tier=front
calls shop/web shop/db 5432
calls shop/web shop/api 8080
traffic
finish shop keep
lose shop pod-label
