#!/bin/bash
# package.sh STAGE tests the .deb in a guest with systemd and Podman. The stages "install" and "rebooted" are two
# boots of one disk; "refuse TEXT" is for a kernel on which Bulkhead must report TEXT and stay out of the way.
set -euxo pipefail
[ -d /.layers ] || { echo "this script changes the system; run it through make kernels" >&2; exit 1; }
trap '[ $? = 0 ] || journalctl -b --no-pager -n 60' EXIT

eventually() {
  for _ in {1..120}; do
    if "$@"; then return; fi
    sleep 1
  done
  return 1
}

# fails_with TEXT COMMAND...
fails_with() {
  if output=$("${@:2}" 2>&1); then return 1; fi
  grep -F "$1" <<<"$output"
}

install_package() {
  rm -f /usr/sbin/policy-rc.d
  dpkg -i .cache/kernels/bulkhead.deb
  printf '[network]\nnetwork_backend = "netavark"\n[engine]\ncgroup_manager = "cgroupfs"\n' >/etc/containers/containers.conf
  systemctl enable --now podman.socket
  systemctl enable podman-restart.service
  mkdir -p /image/bin /results
  cp /busybox /image/bin
  for applet in sh nc cat sleep timeout; do ln -s busybox /image/bin/$applet; done
  tar -C /image -c . | podman import -q - localhost/busybox
}

# start APP SCRIPT [FLAG...] starts a container that also starts at boot.
start() {
  podman run -d --name "$1" --label "app=$1" --restart always --stop-timeout 0 -v /results:/results "${@:3}" localhost/busybox sh -c "$2"
}

has_lines() { [ "$(wc -l <"/results/$1")" -ge 2 ]; }

# enforced waits until both clients have tried again. The stranger must never have received a reply.
enforced() {
  truncate -s 0 /results/friend /results/stranger.tries
  eventually has_lines friend
  eventually has_lines stranger.tries
  [ ! -s /results/stranger ]
}

case $1 in
install)
  install_package
  bulkhead-cni install
  start web 'nc -ll -p 90 -e cat' --ip 10.88.0.99
  bulkhead policy apply -f test/kernels/testdata/web.yaml --mode enforce --yes
  for client in friend stranger; do
    start $client "while sleep .3; do echo hello | timeout 1 nc 10.88.0.99 90 >>/results/$client; echo >>/results/$client.tries; done"
  done
  enforced
  for action in restart stop start 'kill -s KILL'; do
    systemctl $action bulkhead-holder bulkheadd
    enforced
  done
  eventually bulkhead doctor
  ;;
rebooted)
  enforced
  bulkhead doctor
  ;;
refuse)
  install_package
  fails_with "$2" bulkhead doctor
  fails_with "$2" bulkhead-cni install
  podman run --rm localhost/busybox sleep 0
  ;;
esac
