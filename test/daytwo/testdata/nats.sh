# ports: 4222
# shellcheck shell=bash
# The port for routes between servers is not declared.
serve() {
	echo 'ping_interval: 2s' >nats.conf
	nats-server -c nats.conf -m 8222 --cluster_name db --cluster "nats://$IP:6222" ${1:+--routes nats://$1:6222}
}

members() { [ "$(curl -fsm 5 localhost:8222/routez | grep '"remote_id"' | sort -u | wc -l)" = $(($1 - 1)) ]; }

use() {
	timeout 5 bash -ec "exec 3<>/dev/tcp/$1/4222
		printf 'CONNECT {}\r\nSUB greeting 1\r\nPUB greeting 5\r\nhello\r\n' >&3
		grep -m 1 ^hello <&3"
}
