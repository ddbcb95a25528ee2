# A script enforces generated policies, and then decides calls and alerts.
platform cni
deploy shop/web tier=front
deploy shop/db tier=data
deploy ops/mon tier=front
calls shop/web shop/db 5432
calls shop/web api.pay.example 443
traffic
script status
script workloads
script graph
script learn
script policy generate -n shop --out policies --with-evidence
script policy simulate -f policies
script policy apply -f policies --mode enforce --yes
script policy get
script mode
script explain shop/db shop/web 8080
script allow shop/web shop/db 8080 --out policies
script policy test -f policies,policies/tests
script policy test -f policies -f policies/tests/evidence.yaml -f policies/tests/inventory.json
script allow shop/web shop/db 8080
script deny shop/web shop/db 8080
script undo --yes
script deny shop/web shop/db 5432
script allow shop/web shop/db 5432
script allow ops/mon shop/db 5432 --for 1h
script protect -n shop --out policies --take-over
stranger shop/db shop/web 8080
script alerts
script review
script alerts block ALERT=denied --yes
script allow shop/db shop/web 8080
stranger ops/mon shop/web 8080
script allow ALERT=denied --yes
script exposure -n shop
script policy history
script policy rollback --yes
script mode shop/web alert
script policy delete shop/web --yes
