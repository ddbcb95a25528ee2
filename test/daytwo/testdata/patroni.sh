# ports: 5432 8008
# shellcheck shell=bash
# PostgreSQL under Patroni, with etcd in another pod.
export PGUSER=postgres PGCONNECT_TIMEOUT=5

support() { etcd --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls "http://$IP:2379"; }

serve() {
	cat >patroni.yaml <<-END
		scope: db
		name: $POD
		etcd3: {host: "$SUPPORT:2379"}
		restapi: {listen: "0.0.0.0:8008", connect_address: "$IP:8008"}
		watchdog: {mode: "off"}
		bootstrap: {dcs: {ttl: 20, loop_wait: 2, retry_timeout: 8}, initdb: [no-sync]}
		postgresql:
		  bin_dir: $(printf '%s\n' /usr/lib/postgresql/*/bin | tail -n 1)
		  data_dir: $HOME/data
		  listen: 0.0.0.0:5432
		  connect_address: $IP:5432
		  basebackup: {checkpoint: fast}
		  authentication: {superuser: {username: postgres}, replication: {username: standby}}
		  pg_hba: [host all all all trust, host replication all all trust]
		  parameters: {unix_socket_directories: $HOME, fsync: "off"}
	END
	# PostgreSQL starts a session of its own, and must end with the pod.
	setsid sh -c "tail --pid $$ -s 0.1 -f /dev/null; kill -QUIT \$(head -n 1 data/postmaster.pid)" &
	patroni patroni.yaml
}

leader() { curl -fsm 5 "$1:8008/cluster" | grep -o '"role": "leader"[^}]*' | grep -oP '"host": "\K[^"]+'; }

members() {
	host=$(leader "$IP")
	[ "$(psql -h "$host" -Atc "select count(*) + 1 from pg_stat_replication where state = 'streaming'")" = "$1" ]
}

use() {
	host=$(leader "$1")
	psql -h "$host" -c 'select txid_current()'
}
