package firewall

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/sample"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kerneltest"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// remoteHost creates a remote host behind a link with an MTU of 1300 bytes, which neither end knows about:
//
//	workload ── br0 node ══ 1300 ══ middle ── 1500 ── far 10.79.0.2, fd79::2
func (n *testNode) remoteHost(t testing.TB) *testWorkload {
	t.Helper()
	middle, far := kerneltest.Namespace(t), kerneltest.Namespace(t)
	node, mid, end := filepath.Base(n.path), filepath.Base(middle), filepath.Base(far)
	for _, path := range []string{middle, far} {
		quickIPv6(t, path)
	}
	for _, path := range []string{n.path, middle} {
		kerneltest.In(t, path, "sysctl", "-qw", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1")
	}
	wire := func(a, nameA, b, nameB, net4, net6, mtu string) {
		kerneltest.Run(t, "ip", "-n", a, "link", "add", nameA, "mtu", mtu, "type", "veth", "peer", "name", nameB, "mtu", mtu, "netns", b)
		for _, x := range []struct{ ns, name, host string }{{a, nameA, "1"}, {b, nameB, "2"}} {
			kerneltest.Run(t, "ip", "-n", x.ns, "addr", "add", net4+x.host+"/24", "dev", x.name)
			kerneltest.Run(t, "ip", "-n", x.ns, "addr", "add", net6+x.host+"/64", "dev", x.name, "nodad")
			kerneltest.Run(t, "ip", "-n", x.ns, "link", "set", x.name, "up")
		}
	}
	wire(node, "narrow", mid, "narrow", "10.78.0.", "fd78::", "1300")
	wire(mid, "wide", end, "eth0", "10.79.0.", "fd79::", "1500")
	for _, r := range []struct{ ns, to, via string }{
		{node, "10.79.0.0/24", "10.78.0.2"}, {node, "fd79::/64", "fd78::2"},
		{mid, "default", "10.78.0.1"}, {mid, "::/0", "fd78::1"},
		{end, "default", "10.79.0.1"}, {end, "::/0", "fd79::1"},
	} {
		kerneltest.Run(t, "ip", "-n", r.ns, "route", "add", r.to, "via", r.via)
	}
	return &testWorkload{t: t, path: far, node: n, v4: netip.MustParseAddr("10.79.0.2"), v6: netip.MustParseAddr("fd79::2")}
}

// TestPathMTU checks that path MTU discovery works in enforce mode when policy allows only the connection itself, so
// that large transfers pass in both directions.
func TestPathMTU(t *testing.T) {
	t.Parallel()
	node := newTestNode(t)
	far, w := node.remoteHost(t), node.workload(t)
	kerneltest.Run(t, "ip", "-n", filepath.Base(w.path), "route", "add", "::/0", "via", "fd77::1")
	far.serve(t, 80, 0)
	w.serve(t, 80, 0)
	only := func(a *testWorkload) []policy.Entry {
		return []policy.Entry{testEntry(a.v4.String(), identity.TCP, 80, 80), testEntry(a.v6.String(), identity.TCP, 80, 80)}
	}
	much := []byte(strings.Repeat("0123456789abcdef", 12_000))
	for _, guarded := range []bool{true, false} {
		if !guarded {
			w.unguarded()
		}
		w.apply(t, policy.Enforce, both(egress(only(far)...), ingress(only(far)...)))
		for _, v6 := range []bool{false, true} {
			for _, row := range []struct {
				name     string
				from, to *testWorkload
			}{{"as client", w, far}, {"as server", far, w}} {
				t.Run(fmt.Sprintf("guarded=%v/%s/%s", guarded, familyName(v6), row.name), func(t *testing.T) {
					for _, path := range []string{w.path, far.path} { // flush the cached path MTUs
						kerneltest.In(t, path, "ip", "route", "flush", "cache")
						kerneltest.In(t, path, "ip", "-6", "route", "flush", "cache")
					}
					c, err := row.from.dial("tcp", netip.AddrPortFrom(row.to.addr(v6), 80), kerneltest.Patience(true))
					if err != nil {
						t.Fatal(err)
					}
					defer c.Close()
					if !exchange(c, much, kerneltest.Patience(true)) {
						t.Error("a large transfer does not come through")
					}
				})
			}
		}
	}
	w.apply(t, policy.Enforce, both(egress(), ingress()))
	if w.talks("tcp", netip.AddrPortFrom(far.v4, 80), kerneltest.Patience(false)) {
		t.Error("what is denied is reached")
	}
}

// TestNeighbours checks that duplicate address detection, neighbor discovery and multicast listener reports work for a
// workload that enforces from before its link comes up.
func TestNeighbours(t *testing.T) {
	t.Parallel()
	node := newTestNode(t)
	first, second := node.workload(t), node.workload(t)
	for _, w := range []*testWorkload{first, second} {
		name := filepath.Base(w.path)
		kerneltest.Run(t, "ip", "-n", name, "link", "set", "eth0", "down")
		kerneltest.Run(t, "ip", "-n", name, "addr", "flush", "dev", "eth0")
		kerneltest.In(t, w.path, "sysctl", "-qw", "net.ipv6.conf.all.accept_dad=1", "net.ipv6.conf.eth0.accept_dad=1")
		w.ifc.Addrs = []netip.Addr{first.v4, first.v6} // both workloads claim the same addresses
		w.apply(t, policy.Enforce, sample.Rejecting(both(egress(), ingress())))
	}
	capture := second.sniffer(t)
	up := func(w *testWorkload) {
		name := filepath.Base(w.path)
		kerneltest.Run(t, "ip", "-n", name, "link", "set", "eth0", "up")
		kerneltest.Run(t, "ip", "-n", name, "addr", "add", first.v6.String()+"/64", "dev", "eth0")
	}
	state := func(w *testWorkload, taken bool) {
		t.Helper()
		wait.For(t, "duplicate address detection", func() error {
			got := kerneltest.In(t, w.path, "ip", "-6", "addr", "show", "dev", "eth0", "scope", "global")
			failed := strings.Contains(got, "dadfailed")
			if strings.Contains(got, first.v6.String()) && failed == taken && (taken || !strings.Contains(got, "tentative")) {
				return nil
			}
			return fmt.Errorf("address taken: want %v, have:\n%s", taken, got)
		})
	}
	kerneltest.Run(t, "ip", "-n", filepath.Base(second.path), "link", "set", "eth0", "up")
	up(first)
	state(first, false)
	if !receivesICMPv6(capture, first.ifc.MAC, 135) || !receivesICMPv6(capture, first.ifc.MAC, 143) {
		t.Error("no neighbour solicitation or no report of multicast groups came through")
	}
	up(second)
	state(second, true)
	// Policy allows nothing, but neighbor discovery works, so the connection is refused without a timeout.
	asker := &testWorkload{t: t, path: node.path}
	if _, err := asker.dial("tcp", netip.AddrPortFrom(first.v6, 80), kerneltest.Patience(true)); !errors.Is(err, unix.ECONNREFUSED) {
		t.Errorf("the node does not find its neighbour: %v", err)
	}
}

// receivesICMPv6 reports whether an ICMPv6 message of a type arrives from a MAC. It also finds multicast reports, which follow a
// hop-by-hop header.
func receivesICMPv6(fd int, mac net.HardwareAddr, kind byte) bool {
	buf := make([]byte, 2000)
	for end := deadline(true); time.Now().Before(end); {
		tv := unix.NsecToTimeval(int64(time.Until(end)))
		_ = unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &tv)
		n, _, err := unix.Recvfrom(fd, buf, 0)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if err != nil {
			return false
		}
		if n < 62 || !bytes.Equal(buf[6:12], mac) || buf[12] != 0x86 || buf[13] != 0xdd {
			continue
		}
		next, at := buf[20], 54
		if next == unix.IPPROTO_HOPOPTS {
			next, at = buf[54], 54+8+8*int(buf[55])
		}
		if next == unix.IPPROTO_ICMPV6 && at < n && buf[at] == kind {
			return true
		}
	}
	return false
}
