package server

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"unsafe"

	"golang.org/x/sys/unix"
)

// peer has the credentials of a connection, as of connect(2).
type peer struct {
	uid    uint32
	gid    uint32
	pid    int32
	groups []uint32 // supplementary groups
	err    error    // why they could not be read; such a peer has no role
}

type peerKey struct{}

// withPeer is http.Server.ConnContext.
func withPeer(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, peerKey{}, peerOf(c))
}

func peerOf(c net.Conn) (p peer) {
	uc, ok := c.(*net.UnixConn)
	if !ok {
		p.err = fmt.Errorf("%T has no peer credentials", c)
		return p
	}
	raw, err := uc.SyscallConn()
	if err != nil {
		p.err = err
		return p
	}
	ctlErr := raw.Control(func(fd uintptr) {
		cred, err := unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
		if err != nil {
			p.err = err
			return
		}
		p.uid = cred.Uid
		p.gid = cred.Gid
		p.pid = cred.Pid
		p.groups, p.err = peerGroups(fd)
	})
	p.err = cmp.Or(ctlErr, p.err)
	return p
}

// maxGroups is NGROUPS_MAX of linux/limits.h.
const maxGroups = 65536

// peerGroups reads SO_PEERGROUPS (socket(7), since Linux 4.13), for which x/sys/unix has no function.
func peerGroups(fd uintptr) ([]uint32, error) {
	const gidSize = 4 // bytes
	for n := 64; n <= maxGroups; n *= 32 {
		groups := make([]uint32, n)
		size := uint32(n * gidSize)
		_, _, errno := unix.Syscall6(unix.SYS_GETSOCKOPT, fd, unix.SOL_SOCKET, unix.SO_PEERGROUPS,
			uintptr(unsafe.Pointer(&groups[0])), uintptr(unsafe.Pointer(&size)), 0)
		switch errno {
		case 0:
			return groups[:size/gidSize], nil
		case unix.ERANGE: // the buffer is too small, so retry with a larger one
		default:
			return nil, errno
		}
	}
	return nil, unix.ERANGE
}
