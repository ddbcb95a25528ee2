# A short job gets its own alert. No undo restores a default deny for a service whose policy a command has deleted meanwhile.
platform kubernetes
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
deploy shop/backup tier=batch job
calls shop/backup shop/db 5432
traffic shop/backup
traffic
finish shop keep
lose-job shop/backup
policy default-deny shop 2
lose-then-delete shop/db
traffic shop/backup
