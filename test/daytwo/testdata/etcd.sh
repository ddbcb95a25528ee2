# ports: 2379 2380
# shellcheck shell=bash
serve() {
	export ETCD_INITIAL_CLUSTER=$POD=http://$IP:2380
	if [ -n "$1" ]; then
		for _ in $(seq 60); do # etcd refuses changes for some seconds after the last one
			old=$(etcdctl --endpoints "$1:2379" member list | grep "$IP" | cut -d, -f1)
			[ -z "$old" ] || etcdctl --endpoints "$1:2379" member remove "$old" || true
			etcdctl --endpoints "$1:2379" member add "$POD" --peer-urls "http://$IP:2380" >added && break
			sleep 1
		done
		eval "export $(grep ^ETCD_INITIAL_CLUSTER added | tr '\n' ' ')"
	fi
	etcd --name "$POD" --listen-peer-urls "http://$IP:2380" --initial-advertise-peer-urls "http://$IP:2380" \
		--listen-client-urls http://0.0.0.0:2379 --advertise-client-urls "http://$IP:2379"
}

members() { [ "$(etcdctl endpoint health --cluster 2>&1 | grep -c 'is healthy')" = "$1" ]; }

use() { etcdctl --endpoints "$1:2379" put key value; }
