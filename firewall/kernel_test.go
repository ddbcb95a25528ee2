package firewall

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/sample"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kerneltest"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// testNode is a namespace that acts as the node, with a bridge that connects the workloads:
//
//	workload 2 ── eth0 ═ host2 ─┐
//	workload 3 ── eth0 ═ host3 ─┴─ br0 10.77.0.1, fd77::1
type testNode struct {
	path  string
	count int
}

// testWorkload is a namespace on the bridge: 10.77.0.N and fd77::N.
type testWorkload struct {
	t    testing.TB // the top-level test, which cleans up resources that outlive a subtest
	path string
	node *testNode
	ifc  Interface
	v4   netip.Addr
	v6   netip.Addr
	ns   *Namespace
}

func newTestNode(t testing.TB) *testNode {
	n := &testNode{path: kerneltest.Namespace(t), count: 1}
	quickIPv6(t, n.path)
	name := filepath.Base(n.path)

	// Without an address of its own, a bridge takes the lowest one of its ports. A new workload could then outdate the
	// neighbour caches of the others.
	kerneltest.Run(t, "ip", "-n", name, "link", "add", "br0", "address", "02:00:00:00:00:01", "type", "bridge", "mcast_snooping", "0")
	kerneltest.Run(t, "ip", "-n", name, "addr", "add", "10.77.0.1/24", "dev", "br0")
	kerneltest.Run(t, "ip", "-n", name, "addr", "add", "fd77::1/64", "dev", "br0", "nodad")
	kerneltest.Run(t, "ip", "-n", name, "link", "set", "br0", "up")
	return n
}

// quickIPv6 disables duplicate address detection, so that new IPv6 addresses are usable immediately.
func quickIPv6(t testing.TB, path string) {
	kerneltest.In(t, path, "sysctl", "-qw", "net.ipv6.conf.all.accept_dad=0", "net.ipv6.conf.default.accept_dad=0")
}

func (n *testNode) workload(t testing.TB) *testWorkload {
	t.Helper()
	n.count++
	i := n.count
	w := &testWorkload{t: t, path: kerneltest.Namespace(t), node: n,
		v4: netip.AddrFrom4([4]byte{10, 77, 0, byte(i)}),
		v6: netip.MustParseAddr(fmt.Sprintf("fd77::%x", i))}
	quickIPv6(t, w.path)
	host, inside := fmt.Sprintf("host%d", i), filepath.Base(w.path)
	mac := net.HardwareAddr{2, 0, 0, 0, 0, byte(i)}
	kerneltest.Run(t, "ip", "-n", filepath.Base(n.path), "link", "add", host, "type", "veth", "peer", "name", "eth0", "address", mac.String(), "netns", inside)
	kerneltest.Run(t, "ip", "-n", filepath.Base(n.path), "link", "set", host, "master", "br0", "up")
	kerneltest.Run(t, "ip", "-n", inside, "addr", "add", w.v4.String()+"/24", "dev", "eth0")
	kerneltest.Run(t, "ip", "-n", inside, "addr", "add", w.v6.String()+"/64", "dev", "eth0", "nodad")
	kerneltest.Run(t, "ip", "-n", inside, "link", "set", "eth0", "up")
	kerneltest.Run(t, "ip", "-n", inside, "route", "add", "default", "via", "10.77.0.1")
	w.ifc = Interface{Name: "eth0", Host: host, MAC: mac, Addrs: []netip.Addr{w.v4, w.v6}}
	return w
}

func (w *testWorkload) addr(v6 bool) netip.Addr {
	if v6 {
		return w.v6
	}
	return w.v4
}

// unguarded treats the workload's interface as one without a host end, and removes its existing rules.
func (w *testWorkload) unguarded() {
	w.t.Helper()
	if w.ns != nil {
		if err := w.ns.Remove(); err != nil {
			w.t.Fatal(err)
		}
		w.ns = nil
	}
	w.ifc.Host = ""
}

func (w *testWorkload) open(t testing.TB) *Namespace {
	t.Helper()
	w.ns = testOpen(w.t, Config{NetNS: w.path, Node: w.node.path, Interfaces: []Interface{w.ifc}})
	return w.ns
}

// close releases the rules as an exiting daemon does, and waits until the tables have no owner. A process that a
// parallel test has just forked holds copies of our sockets until it calls exec.
func (w *testWorkload) close(t testing.TB) {
	t.Helper()
	ports := map[string]uint32{w.path: w.ns.workloadSock.Port, w.node.path: w.ns.nodeSock.Port}
	if err := w.ns.Close(); err != nil {
		t.Fatal(err)
	}
	for path, port := range ports {
		row := regexp.MustCompile(fmt.Sprintf(` %d +%d `, unix.NETLINK_NETFILTER, port))
		wait.Until(t, "our socket is closed", func() (any, bool) {
			var list []byte
			err := netns.Enter(path, func() (err error) {
				list, err = os.ReadFile("/proc/thread-self/net/netlink")
				return err
			})
			if err != nil {
				t.Fatal(err)
			}
			return string(list), !row.Match(list)
		})
	}
}

func (w *testWorkload) spec(mode policy.Mode, sides policy.Sides) Spec {
	return Spec{Mode: mode, Sides: sides, Interfaces: []Interface{w.ifc}}
}

// apply applies a mode and sides to the workload, and returns the number of changes.
func (w *testWorkload) apply(t testing.TB, mode policy.Mode, sides policy.Sides) int {
	t.Helper()
	if w.ns == nil {
		w.open(t)
	}
	n, err := w.ns.Apply(Compile(w.spec(mode, sides)))
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// Short names for the builders of sides, which nearly every test uses.
var (
	testEntry = sample.Entry
	egress    = sample.Egress
	ingress   = sample.Ingress
	both      = sample.Both
)

// allows returns the entries that allow all probes with one peer.
func allows(w *testWorkload) []policy.Entry {
	return []policy.Entry{
		testEntry(w.v4.String(), identity.TCP, 80, 80), testEntry(w.v6.String(), identity.TCP, 80, 80),
		testEntry(w.v4.String(), identity.UDP, 53, 53), testEntry(w.v6.String(), identity.UDP, 53, 53),
		testEntry(w.v4.String(), identity.ICMP, 8, 8), testEntry(w.v6.String(), identity.ICMPv6, 128, 128),
	}
}

// serve runs TCP and UDP echo servers.
func (w *testWorkload) serve(t testing.TB, tcp, udp uint16) {
	t.Helper()
	err := netns.Enter(w.path, func() error {
		if tcp != 0 {
			l, err := net.Listen("tcp", fmt.Sprintf(":%d", tcp))
			if err != nil {
				return err
			}
			t.Cleanup(func() { l.Close() })
			go echoTCP(l)
		}
		if udp != 0 {
			// Bind one socket to each address, so that a response comes from the address that received the request.
			for _, a := range []netip.Addr{w.v4, w.v6} {
				c, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(a, udp)))
				if err != nil {
					return err
				}
				t.Cleanup(func() { c.Close() })
				go echoUDP(c)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

func echoTCP(l net.Listener) {
	for {
		c, err := l.Accept()
		if err != nil {
			return
		}
		go func() {
			defer c.Close()
			buf := make([]byte, 4096)
			for {
				n, err := c.Read(buf)
				if err != nil {
					return
				}
				if _, err := c.Write(buf[:n]); err != nil {
					return
				}
			}
		}()
	}
}

func echoUDP(c *net.UDPConn) {
	buf := make([]byte, 65536)
	for {
		n, from, err := c.ReadFromUDPAddrPort(buf)
		if err != nil {
			return
		}
		_, _ = c.WriteToUDPAddrPort(buf[:n], from)
	}
}

func deadline(want bool) time.Time { return time.Now().Add(kerneltest.Patience(want)) }

// dial connects from inside the workload. The patience begins with the first packet, which a busy machine could otherwise
// fail to send in time.
func (w *testWorkload) dial(network string, to netip.AddrPort, patience time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	timer := time.AfterFunc(kerneltest.Patience(true), cancel)
	defer timer.Stop()
	dialer := net.Dialer{Control: func(string, string, syscall.RawConn) error {
		if network == "tcp" { // connecting sends no datagram
			timer.Reset(patience)
		}
		return nil
	}}

	var c net.Conn
	err := netns.Enter(w.path, func() (err error) {
		c, err = dialer.DialContext(ctx, network, to.String())
		return err
	})
	if errors.Is(err, context.Canceled) {
		err = os.ErrDeadlineExceeded
	}
	return c, err
}

// talks reports whether the echo server at an address responds.
func (w *testWorkload) talks(network string, to netip.AddrPort, patience time.Duration) bool {
	c, err := w.dial(network, to, patience)
	if err != nil {
		return false
	}
	defer c.Close()
	return exchange(c, []byte("hello"), patience)
}

func exchange(c net.Conn, what []byte, patience time.Duration) bool {
	_ = c.SetDeadline(deadline(true)) // a probe that expects no response must still be sent
	if _, err := c.Write(what); err != nil {
		return false
	}
	_ = c.SetDeadline(time.Now().Add(patience))
	buf := make([]byte, len(what))
	for got := 0; got < len(what); {
		n, err := c.Read(buf[got:])
		if err != nil {
			return false
		}
		got += n
	}
	return string(buf) == string(what)
}

// pings reports whether an echo request is answered.
func (w *testWorkload) pings(to netip.Addr, patience time.Duration) bool {
	return w.pingsWith(to, 0, patience)
}

// pingsWith is like pings, with size bytes of data.
func (w *testWorkload) pingsWith(to netip.Addr, size int, patience time.Duration) bool {
	domain, proto, request, reply := unix.AF_INET, unix.IPPROTO_ICMP, byte(8), byte(0)
	if to.Is6() {
		domain, proto, request, reply = unix.AF_INET6, unix.IPPROTO_ICMPV6, 128, 129
	}
	answered := false
	_ = netns.Enter(w.path, func() error {
		fd, err := unix.Socket(domain, unix.SOCK_RAW|unix.SOCK_CLOEXEC, proto)
		if err != nil {
			return err
		}
		defer unix.Close(fd)
		tv := unix.NsecToTimeval(int64(patience))
		if err := unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &tv); err != nil {
			return err
		}
		msg := []byte{request, 0, 0, 0, 0x12, 0x34, 0, 1}
		binary.BigEndian.PutUint16(msg[2:], ^(uint16(request)<<8 + 0x1234 + 1))
		msg = append(msg, make([]byte, size)...)
		var sa unix.Sockaddr = &unix.SockaddrInet4{Addr: [4]byte(to.AsSlice()[:4])}
		if to.Is6() {
			sa = &unix.SockaddrInet6{Addr: to.As16()}
		}
		if err := unix.Sendto(fd, msg, 0, sa); err != nil {
			return err
		}
		buf := make([]byte, 9000)
		for {
			n, _, err := unix.Recvfrom(fd, buf, 0)
			if err != nil {
				return err
			}
			b := buf[:n]
			if !to.Is6() {
				b = b[20:]
			}
			if b[0] == reply {
				answered = true
				return nil
			}
		}
	})
	return answered
}

// probes lists the kinds of traffic that the verdict tests send.
var probes = []struct {
	name string
	try  func(client, server *testWorkload, v6 bool, patience time.Duration) bool
}{
	{"TCP", func(c, s *testWorkload, v6 bool, patience time.Duration) bool {
		return c.talks("tcp", netip.AddrPortFrom(s.addr(v6), 80), patience)
	}},
	{"UDP", func(c, s *testWorkload, v6 bool, patience time.Duration) bool {
		return c.talks("udp", netip.AddrPortFrom(s.addr(v6), 53), patience)
	}},
	{"ICMP", func(c, s *testWorkload, v6 bool, patience time.Duration) bool { return c.pings(s.addr(v6), patience) }},
}

func familyName(v6 bool) string {
	if v6 {
		return "IPv6"
	}
	return "IPv4"
}

func testCommand(argv ...string) *exec.Cmd { return exec.Command(argv[0], argv[1:]...) }
