#!/bin/sh
# clickhouse.sh DIR: unpacks Debian's clickhouse-server, and the libraries that this machine lacks, so that it runs as
# DIR/clickhouse-server. Nothing is installed, and no service is started.
set -eu
[ $# = 1 ] || { echo "usage: clickhouse.sh DIR" >&2; exit 2; }
[ -x "$1/clickhouse-server" ] && exit 0
command -v apt-get >/dev/null || { echo "$0: needs apt-get; or put clickhouse-server in PATH" >&2; exit 1; }
mkdir -p "$1"
cd "$1"
apt-cache show clickhouse-server >/dev/null 2>&1 || apt-get update -qq >/dev/null
plan=$(apt-get install --simulate --no-install-recommends clickhouse-server)
echo "$plan" | awk '/^Inst/ { print $2 }' | xargs apt-get download -qq
for package in ./*.deb; do
  dpkg-deb -x "$package" root
  rm "$package"
done

cat >clickhouse-server <<'END'
#!/bin/sh
root=$(dirname "$0")/root
lib=lib/$(uname -m)-linux-gnu
LD_LIBRARY_PATH=$root/usr/lib:$root/usr/$lib:$root/$lib exec "$root/usr/sbin/clickhouse-server" "$@"
END
chmod +x clickhouse-server
