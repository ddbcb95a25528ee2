#!/bin/sh
# need.sh checks the prerequisites of a make target. As root with apt-get it installs the missing Debian or Ubuntu
# packages; otherwise it lists them.
# usage: need.sh build | lint | web | test | race | engines | test-system | demo | bench | daytwo | e2e | kernels | resolvers
set -eu
want=1.27

die() { printf '%s\n' "$*" >&2; exit 1; }

command -v go >/dev/null 2>&1 || die "go: not found; Bulkhead needs Go $want or newer:
  Debian 13, Ubuntu 24.04 and newer:  apt-get install golang-go; export GOTOOLCHAIN=auto  (it fetches the version it needs)
  anywhere:                           the archive from go.dev/dl, unpacked to /usr/local"
have=$(go env GOVERSION | sed 's/^go//; s/[^0-9.].*//')
lowest=$(printf '%s\n%s\n' "$want" "$have" | sort -V | head -n 1)
[ "$lowest" = "$want" ] || die "go $have: too old; Bulkhead needs Go $want or newer; export GOTOOLCHAIN=auto lets Go 1.21 and newer fetch it (go env GOROOT: $(go env GOROOT))"

[ "${1:-build}" = build ] && exit 0

# install_packages: installs $packages for the target $1.
install_packages() {
  command -v apt-get >/dev/null 2>&1 || die "missing:$packages (Debian names); install them with your package manager and run make $1 again"
  echo "installing$packages"
  export DEBIAN_FRONTEND=noninteractive
  apt-get update -qq >/dev/null || die "apt-get update: see above; missing:$packages"
  # gcc without a C library's headers cannot build the race detector's glue.
  case "$packages" in *gcc*) packages="$packages libc6-dev" ;; esac
  # shellcheck disable=SC2086
  apt-get install -y -qq --no-install-recommends $packages >/dev/null || die "apt-get install$packages: see above"
}

if [ "$1" = lint ]; then
  command -v shellcheck >/dev/null 2>&1 && exit 0
  [ "$(id -u)" = 0 ] || die "make lint: needs ShellCheck; install the package shellcheck"
  packages=" shellcheck"
  install_packages lint
  exit 0
fi

# Debian and Ubuntu have an older Node.js, so it is not installed here.
if [ "$1" = web ]; then
  command -v npm >/dev/null 2>&1 && node -e 'process.exit(parseInt(process.versions.node) >= 26 ? 0 : 1)' ||
    die "make web and make site need Node.js 26 or newer with npm; install it from nodejs.org. Other targets use the committed web/dist"
  exit 0
fi

target=$1
[ "$target" != engines ] || target=test-system
[ "$(id -u)" = 0 ] || die "make $target: needs root (network namespaces, nftables); run: sudo make $target"
[ "$(uname -s)" = Linux ] || die "make $target: needs Linux; this is $(uname -s)"

packages=""
need() { command -v "$1" >/dev/null 2>&1 || packages="$packages $2"; }
PATH=$PATH:/usr/sbin:/sbin
need ip iproute2
need nft nftables
need nsenter util-linux
[ -d /proc/sys/net/bridge ] || need modprobe kmod # for br_netfilter
# Each group of tests needs the packages of the smaller ones.
case $1 in
  test-system) groups="test-system engines test" ;;
  engines | race) groups="$1 test" ;;
  *) groups=$1 ;;
esac
wanted() { for name; do case " $groups " in *" $name "*) return ;; esac; done; return 1; }

if wanted test daytwo; then
  need curl curl
fi
if wanted engines daytwo; then
  need redis-server redis-server
fi
if wanted daytwo; then
  [ -x /usr/bin/etcd ] || packages="$packages etcd-server"
  need etcdctl etcd-client
  need patroni "patroni python3-etcd"
  need pg_ctlcluster postgresql
  need nats-server nats-server
  need mariadbd "mariadb-server galera-4 rsync lsof"
fi
if wanted resolvers; then
  need gcc gcc
  need musl-gcc musl-tools
  need javac default-jdk-headless
  need unbound unbound
  [ -e /usr/include/ares.h ] || packages="$packages libc-ares-dev"
  [ -e /usr/share/java/netty-all.jar ] || packages="$packages libnetty-java"
fi
if wanted bench; then
  need iptables iptables
  need ipset ipset
fi
if wanted e2e; then
  need containerd containerd
  need runc runc
  need conntrack conntrack
  need socat socat
  need openssl openssl
  need iptables iptables
  need ipset ipset
  need busybox busybox-static
fi
if wanted kernels; then
  [ "$(uname -m)" = x86_64 ] && [ -L /lib ] || die "make kernels: needs x86-64 and a merged /usr, because the guests run this machine's programs"
  need qemu-system-x86_64 qemu-system-x86
  need qemu-system-aarch64 qemu-system-arm
  need modprobe kmod
  need xz xz-utils
  need mkfs.ext4 e2fsprogs
  need sysctl procps
  need systemctl systemd
  [ -e /usr/share/keyrings/debian-archive-keyring.gpg ] || packages="$packages debian-archive-keyring"
fi
if wanted test kernels; then
  need iptables iptables
  # Images contain only busybox, so it must be statically linked.
  bb=$(command -v busybox) && ! ldd "$bb" >/dev/null 2>&1 || packages="$packages busybox-static"
fi
if wanted race; then
  need gcc gcc
fi
if wanted engines kernels; then
  need podman podman
  need conmon conmon
  need runc runc
  [ -x /usr/lib/podman/netavark ] || [ -x /usr/libexec/podman/netavark ] || packages="$packages netavark aardvark-dns"
fi
if wanted test e2e; then
  need pgrep procps
fi
if wanted engines; then
  # test/runtime starts these in private folders and namespaces. It uses no service that a package may start.
  need containerd containerd
  need dockerd docker.io
  need docker-compose docker-compose
  need conntrack conntrack
  need socat socat
  need openssl openssl
fi
if wanted test-system; then
  command -v google-chrome >/dev/null 2>&1 || need chromium chromium
  need systemd-nspawn systemd-container # the host of test/host
  need rpm rpm
fi
[ -z "$packages" ] || install_packages "$target"
