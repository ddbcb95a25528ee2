# ports: 6379
# shellcheck shell=bash
# Redis with a Sentinel in each pod. Sentinel's port is not declared.
cli() { timeout 5 redis-cli "$@"; }
master() { cli -h "$1" -p 26379 sentinel get-master-addr-by-name db | head -n 1 | grep .; }

serve() {
	first=$IP
	[ -z "$1" ] || first=$(master "$1")
	cat >sentinel.conf <<-END
		protected-mode no
		sentinel myid $(echo "$POD" | sha1sum | cut -c 1-40)
		sentinel monitor db $first 6379 2
		sentinel down-after-milliseconds db 2000
		sentinel failover-timeout db 4000
	END
	redis-server --protected-mode no --save '' --repl-diskless-sync-delay 0 ${1:+--replicaof $first 6379} &
	# A Sentinel that starts before its replica has connected would find it only ten seconds later.
	for _ in $(seq 100); do cli role | grep -qE '^(master|connected)$' && break; sleep 0.1; done
	redis-server sentinel.conf --sentinel
}

members() {
	[ "$(cli -h "$(master "$IP")" info replication | grep -c state=online)" = $(($1 - 1)) ]
	[ "$1" = 1 ] || cli -p 26379 sentinel ckquorum db | grep "OK $1 usable"
}

use() { cli -h "$(master "$1")" incr counter | grep -E '^[0-9]+$'; }
