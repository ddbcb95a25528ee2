#!/bin/sh
# Gives the test host two neighbours: a visitor at 192.0.2.1, which also records what reaches its port 9999, and an
# intruder at 198.51.100.66 and 2001:db8::66.
set -e
neighbour() {
  ip netns add "$1"
  ip link add "$1" type veth peer name eth0 netns "$1"
  ip addr add "$2/24" dev "$1"
  ip link set "$1" up
  ip -n "$1" addr add "$3/24" dev eth0
  ip -n "$1" link set eth0 up
}
neighbour visitor 192.0.2.254 192.0.2.1
neighbour intruder 198.51.100.254 198.51.100.66
ip addr add 2001:db8::1/64 dev intruder nodad
ip -n intruder addr add 2001:db8::66/64 dev eth0 nodad
nsenter --net=/run/netns/visitor busybox nc -ll -p 9999 -e sh -c 'cat >>/share/estate/log/delivered' &
