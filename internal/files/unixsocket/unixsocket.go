// Package unixsocket finds the process behind a Unix socket.
package unixsocket

import (
	"errors"
	"fmt"
	"net"

	"golang.org/x/sys/unix"
)

// Listener returns the ID of the process that listens on a socket. It fails if that process is in a PID namespace that
// the caller cannot see.
func Listener(socket string) (pid int, err error) {
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: socket})
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	raw, err := conn.SyscallConn()
	if err != nil {
		return 0, err
	}
	var peer *unix.Ucred
	controlErr := raw.Control(func(fd uintptr) { peer, err = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED) })
	if err = errors.Join(controlErr, err); err != nil {
		return 0, err
	}
	if peer.Pid == 0 {
		return 0, fmt.Errorf("%s: its listener is in another PID namespace", socket)
	}
	return int(peer.Pid), nil
}
