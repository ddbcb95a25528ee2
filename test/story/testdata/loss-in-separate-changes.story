# The undo of a default deny comes after that of each service's policy, also for a job that has no pod and so no alert.
platform kubernetes
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
deploy shop/backup tier=batch job
calls shop/backup shop/db 5432
traffic shop/backup
traffic
finish shop keep
policy default-deny shop 2
lose-in-turn shop forward undone
lose-in-turn shop backward undone
traffic shop/backup
