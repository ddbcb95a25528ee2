# ports: 3306 4444 4567 4568
# shellcheck shell=bash
# MariaDB Galera Cluster. A member listens on 4444 and 4568 only while it joins.
serve() {
	cat >my.cnf <<-END
		[mysqld]
		datadir=$HOME/data
		socket=$HOME/socket
		pid-file=$HOME/pid
		skip-grant-tables
		skip-name-resolve
		innodb-log-file-size=8M
		binlog-format=row
		wsrep-provider=/usr/lib/galera/libgalera_smm.so
		wsrep-provider-options=gcache.size=8M
		wsrep-node-address=$IP
		wsrep-cluster-address=gcomm://$1
	END
	mkdir data
	[ -n "$1" ] || mariadb-install-db --no-defaults --datadir="$HOME/data" --innodb-log-file-size=8M --skip-name-resolve
	mariadbd --defaults-file="$HOME/my.cnf" --wsrep-on
}

sql() { timeout 10 mariadb --no-defaults -N -h "$1" -e "$2"; }

members() { sql 127.0.0.1 "show status like 'wsrep_cluster_size'" | grep -w "$1"; }

use() { sql "$1" 'create or replace database shop'; }
