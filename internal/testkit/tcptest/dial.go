// Package tcptest lets tests detect dropped and leaked packets without relying on timeouts.
package tcptest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Dial opens a TCP connection, from any address where none is given, and gives up when the kernel sends the first packet
// again, a second after the first. A dropped packet is known by that, and not by a deadline, which also passes while a busy
// machine keeps the test waiting.
func Dial(address string, from net.Addr) (net.Conn, error) {
	ctx, dropped := context.WithCancel(context.Background())
	defer dropped()
	d := net.Dialer{LocalAddr: from, Control: func(_, _ string, c syscall.RawConn) error {
		go func() {
			tick := time.NewTicker(20 * time.Millisecond)
			defer tick.Stop()
			for sentAgain(c) == 0 {
				select {
				case <-ctx.Done():
					return
				case <-tick.C:
				}
			}
			dropped()
		}()
		return nil
	}}
	conn, err := d.DialContext(ctx, "tcp", address)
	if err == nil {
		if SentAgain(conn.(*net.TCPConn)) == 0 {
			return conn, nil
		}
		conn.Close()
	}
	if err == nil || ctx.Err() != nil {
		err = os.ErrDeadlineExceeded // for who asks whether it is a timeout
	}
	return nil, fmt.Errorf("connect to %s: %w", address, err)
}

// SentAgain is how many segments of a connection the kernel sent more than once.
func SentAgain(conn *net.TCPConn) uint32 {
	c, err := conn.SyscallConn()
	if err != nil {
		return 0 // it is closed
	}
	return sentAgain(c)
}

func sentAgain(c syscall.RawConn) (segments uint32) {
	_ = c.Control(func(fd uintptr) { // an error: it is closed
		if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			segments = info.Total_retrans
		}
	})
	return segments
}

// Knock sends the first packet of a TCP connection, and says whether it is answered at once.
func Knock(to netip.AddrPort) error {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	if err := unix.Connect(fd, &unix.SockaddrInet4{Addr: to.Addr().As4(), Port: int(to.Port())}); !errors.Is(err, unix.EINPROGRESS) {
		return err
	}
	if n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLOUT}}, 20); err != nil || n == 0 {
		return errors.Join(err, os.ErrDeadlineExceeded)
	}
	code, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_ERROR)
	if err == nil && code != 0 {
		err = unix.Errno(code)
	}
	return err
}
