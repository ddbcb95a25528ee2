# A policy of a chart is not in the folder, so the answer that narrows it waits.
platform folder
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
policy chart shop 733
finish shop narrow
