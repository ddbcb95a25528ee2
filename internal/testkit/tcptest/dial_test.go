package tcptest

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

// TestDial: who listens is reached, a closed port refuses, and where nobody answers it ends by itself.
func TestDial(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	if err := Knock(netip.MustParseAddrPort(l.Addr().String())); err != nil {
		t.Errorf("knock: %v", err)
	}
	c, err := Dial(l.Addr().String(), nil)
	if err != nil {
		t.Fatal(err)
	}
	c.Close()
	l.Close()
	if _, err := Dial(l.Addr().String(), nil); !errors.Is(err, unix.ECONNREFUSED) {
		t.Errorf("a closed port: %v", err)
	}

	// A socket that listens, with as many clients waiting as it takes, drops the next one's packets.
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(fd)
	if err := errors.Join(unix.Bind(fd, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}), unix.Listen(fd, 0)); err != nil {
		t.Fatal(err)
	}
	at, err := unix.Getsockname(fd)
	if err != nil {
		t.Fatal(err)
	}
	to := (&net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: at.(*unix.SockaddrInet4).Port}).String()
	first, err := Dial(to, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer first.Close()
	if err := Knock(netip.MustParseAddrPort(to)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("knock where nobody answers: %v", err)
	}
	if c, err := Dial(to, nil); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("nobody answers: %v %v", c, err)
	}
}
