# A script quarantines the client of an alert, and polls for the end of that.
platform cni
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
call-closed-ports shop/web shop/db
await-alert port-scan
until shop/web enforce script alerts quarantine ALERT=port-scan --for 1h --yes
script status
script alerts
until shop/web learn script alerts ack ALERT=port-scan
script status
