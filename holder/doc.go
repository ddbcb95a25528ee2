// Package holder keeps the daemon's sockets open while it restarts.
//
// A table in a container's namespace is owned by the netlink socket that created it, and no other process can change
// it, not even root in the container. When the daemon exits, its sockets close, and the tables have no owner until the
// next daemon takes them over. The holder is a small process that keeps a copy of each socket. While it runs, the
// tables stay owned whether or not a daemon runs, and the next daemon reuses the same sockets. One more socket owns
// the tables on the node, so that a flush of the host's ruleset skips them.
//
// The kernel drops the DNS responses that wait for a daemon when it is killed. The daemon therefore leaves the
// message that accepts them with the holder: "on-exit HEX" with a descriptor, and without a response. Writing it
// needs CAP_NET_ADMIN. "on-stall MILLISECONDS HEX" may follow on the same connection, for a daemon that is frozen or
// gets no CPU.
//
// The holder does nothing else, so it rarely needs a restart, even for an upgrade. Its protocol uses datagrams on a
// Unix socket (SOCK_SEQPACKET). The requests are "keep NAME" and "keep-node" with a descriptor, "drop NAME" and
// "list all". The response is "ok" or "error TEXT"; for a list, it is preceded by "item NAME" with a descriptor for each
// socket.
//
// A daemon of v0.5.0 or earlier neither uses nor closes the node's socket, so it could never change the node's tables
// after a rollback. Such releases send a plain "list", at which the holder drops that socket, and they refuse "keep-node".
//
// The descriptor store of systemd could replace the holder, but only under systemd.
package holder
