package kerneltest

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
)

// Send sends n datagrams from inside a namespace, ignoring write errors.
func Send(t testing.TB, path, to string, n int) {
	t.Helper()
	err := netns.Enter(path, func() error {
		c, err := net.Dial("udp", to)
		if err != nil {
			return err
		}
		defer c.Close()
		for range n {
			_, _ = c.Write([]byte("hello"))
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// Connect attempts a TCP connection to a closed port from inside a namespace.
func Connect(t testing.TB, path, to string) {
	t.Helper()
	if err := netns.Enter(path, func() error {
		c, err := net.DialTimeout("tcp", to, time.Second)
		if err == nil {
			c.Close()
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
}

// Echo sends one echo request from inside a namespace. For IPv4, the destination is always 127.0.0.1.
func Echo(t testing.TB, path string, to netip.Addr) {
	t.Helper()
	err := netns.Enter(path, func() error {
		family := unix.AF_INET
		proto := unix.IPPROTO_ICMP
		kind := byte(8)
		var sa unix.Sockaddr = &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}
		if to.Is6() {
			family = unix.AF_INET6
			proto = unix.IPPROTO_ICMPV6
			kind = 128
			sa = &unix.SockaddrInet6{Addr: to.As16()}
		}
		fd, err := unix.Socket(family, unix.SOCK_RAW, proto)
		if err != nil {
			return err
		}
		defer unix.Close(fd)
		_ = unix.Sendto(fd, []byte{kind, 0, 0, 0, 0, 1, 0, 1}, 0, sa) // fails with EPERM if a rule drops it
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// Forge sends a netlink message from a new socket to another socket or a multicast group.
func Forge(path string, protocol int, port, groups uint32, kind uint16, body []byte) error {
	return netns.Enter(path, func() error {
		fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW, protocol)
		if err != nil {
			return err
		}
		defer unix.Close(fd)
		to := &unix.SockaddrNetlink{Family: unix.AF_NETLINK, Pid: port, Groups: groups}
		return unix.Sendto(fd, netlink.AppendMessage(nil, kind, 0, 0, body), 0, to)
	})
}

// Record is a flow record with the index of the interface on which it was logged.
type Record struct {
	flow.Record
	Ifindex int
}

// Records runs a reader until the test ends, and returns a channel of its records.
func Records(t testing.TB, r LogReader) <-chan Record {
	t.Helper()
	records := make(chan Record, 65536)
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() {
		if err := r.RunGuards(ctx, func(rec flow.Record, ifindex int) { records <- Record{rec, ifindex} }); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(func() {
		cancel()
		wg.Wait()
		if err := r.Close(); err != nil {
			t.Error(err)
		}
	})
	return records
}

// Next waits for the next record.
func Next(t testing.TB, records <-chan Record) Record {
	t.Helper()
	select {
	case r := <-records:
		return r
	case <-time.After(Patience(true)):
		t.Fatalf("no record in %v", Patience(true))
		return Record{}
	}
}

// LogReader is the part of flowlog.Reader that [Records] uses.
type LogReader interface {
	RunGuards(context.Context, func(flow.Record, int)) error
	Close() error
}
