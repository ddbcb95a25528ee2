package firewall

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kerneltest"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const (
	// smallSet is the size of the sets that these tests fill, and crowdSize the number of peers that they use for it.
	smallSet  = 8
	crowdSize = 3 * smallSet
)

// crowdLab is a pod with small sets, a host with many addresses that policy allows, and a stranger.
type crowdLab struct {
	*testing.T
	pod, crowd, stranger *testWorkload
	v6                   bool
	small                []string // prefixes of the names of the small sets
}

func newCrowdLab(t *testing.T, guarded, v6 bool, small []string) *crowdLab {
	node := newTestNode(t)
	l := &crowdLab{t, node.workload(t), node.workload(t), node.workload(t), v6, small}
	kerneltest.In(t, l.pod.path, "ip", "route", "add", l.block(), "via", l.crowd.addr(v6).String())
	kerneltest.In(t, l.crowd.path, "ip", "route", "add", "local", l.block(), "dev", "lo")
	kerneltest.In(t, l.crowd.path, "sysctl", "-qw", "net.ipv6.ip_nonlocal_bind=1")
	if !guarded {
		l.pod.unguarded()
	}
	l.pod.open(t)
	return l
}

// eachCrowdLab runs a test for both families, with and without a guard.
func eachCrowdLab(t *testing.T, small []string, test func(*crowdLab)) {
	t.Parallel()
	for _, guarded := range []bool{true, false} {
		for _, v6 := range []bool{false, true} {
			t.Run(fmt.Sprintf("guarded=%v/%s", guarded, familyName(v6)), func(t *testing.T) {
				t.Parallel()
				test(newCrowdLab(t, guarded, v6, small))
			})
		}
	}
}

func (l *crowdLab) block() string {
	if l.v6 {
		return "fd78::/64"
	}
	return "10.78.0.0/24"
}

// peer returns the i-th address of the crowd.
func (l *crowdLab) peer(i int) netip.Addr {
	b := netip.MustParsePrefix(l.block()).Addr().AsSlice()
	b[len(b)-1] = byte(1 + i)
	a, _ := netip.AddrFromSlice(b)
	return a
}

func (l *crowdLab) at(w *testWorkload, port uint16) netip.AddrPort {
	return netip.AddrPortFrom(w.addr(l.v6), port)
}

func (l *crowdLab) wholeCrowd() []policy.Entry {
	return []policy.Entry{testEntry(l.block(), identity.AnyProtocol, 0, 0), testEntry(l.crowd.addr(l.v6).String(), identity.AnyProtocol, 0, 0)}
}

// shrinkSets limits the sets whose names have one of the prefixes to smallSet elements.
func shrinkSets(rs *Ruleset, prefixes ...string) *Ruleset {
	for _, t := range rs.Tables {
		for _, s := range t.Sets {
			if s.Dynamic && slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(s.Name, p) }) {
				s.Size = smallSet
			}
		}
	}
	return rs
}

func (l *crowdLab) apply(mode policy.Mode, sides policy.Sides) {
	l.Helper()
	if _, err := l.pod.ns.Apply(shrinkSets(Compile(l.pod.spec(mode, sides)), l.small...)); err != nil {
		l.Fatal(err)
	}
}

// call connects the i-th peer to port 80 of the pod and requires a response.
func (l *crowdLab) call(network string, i int) (c net.Conn) {
	l.Helper()
	from := netip.AddrPortFrom(l.peer(i), 0)
	d := net.Dialer{Timeout: kerneltest.Patience(true), LocalAddr: net.TCPAddrFromAddrPort(from)}
	if network == "udp" {
		d.LocalAddr = net.UDPAddrFromAddrPort(from)
	}
	err := netns.Enter(l.crowd.path, func() (err error) {
		c, err = d.Dial(network, l.at(l.pod, 80).String())
		return err
	})
	if err != nil {
		l.Fatalf("client %d: %v", i, err)
	}
	l.Cleanup(func() { c.Close() })
	for range 3 { // later datagrams match other rules than the first
		if !exchange(c, []byte("hello"), kerneltest.Patience(true)) {
			l.Fatalf("%s client %d got no response", network, i)
		}
	}
	return c
}

func (l *crowdLab) socket(w *testWorkload, port uint16) (c *net.UDPConn) {
	l.Helper()
	err := netns.Enter(w.path, func() (err error) {
		c, err = net.ListenUDP("udp", net.UDPAddrFromAddrPort(l.at(w, port)))
		return err
	})
	if err != nil {
		l.Fatal(err)
	}
	l.Cleanup(func() { c.Close() })
	return c
}

// elements returns the highest fill level of a set of the lab's family.
func (l *crowdLab) elements(set string) (n int) {
	l.Helper()
	fill, err := l.pod.ns.Fill()
	if err != nil {
		l.Fatal(err)
	}
	for _, f := range fill {
		if f.Set == set+(ruleset.Family{V6: l.v6}).Digit() {
			n = max(n, f.Elements)
		}
	}
	return n
}

// delivered reports whether a datagram from one socket reaches another.
func delivered(from, to *net.UDPConn, addr netip.AddrPort, want bool) bool {
	_, _ = from.WriteToUDPAddrPort([]byte("unsolicited"), addr)
	return receives(to, "unsolicited", want)
}

var everyLimitedSet = []string{"served", "clients", "seen", "denied", "recent", "pieces", "spill_served", "spill_clients"}

// With every set full, a server answers all allowed clients and still cannot connect to anything.
func TestFullSetsServeEveryClient(t *testing.T) {
	eachCrowdLab(t, everyLimitedSet, func(l *crowdLab) {
		l.pod.serve(l, 80, 0)
		server := l.socket(l.pod, 80)
		go echoUDP(server)
		l.crowd.serve(l, 81, 81)
		l.apply(policy.Enforce, both(egress(), ingress(l.wholeCrowd()...)))
		var last net.Conn
		for i := range crowdSize {
			l.call("tcp", i)
			last = l.call("udp", i)
			if !exchange(last, make([]byte, 4000), kerneltest.Patience(true)) {
				l.Fatalf("client %d lost a fragmented response", i)
			}
			_, _ = server.WriteToUDPAddrPort(nil, l.at(l.stranger, uint16(1000+i))) // fills the denied set
		}
		if !l.crowd.pings(l.pod.addr(l.v6), kerneltest.Patience(true)) {
			l.Error("no echo reply")
		}
		if served, ports := l.elements("served"), l.elements("ports_served"); served != smallSet || ports != 3 {
			l.Errorf("%d clients and %d ports recorded, want %d and 3", served, ports, smallSet)
		}
		if l.pod.talks("tcp", l.at(l.crowd, 81), kerneltest.Patience(false)) || l.pod.talks("udp", l.at(l.crowd, 81), kerneltest.Patience(false)) {
			l.Error("denied egress passed")
		}
		if l.stranger.talks("tcp", l.at(l.pod, 80), kerneltest.Patience(false)) {
			l.Error("denied ingress passed")
		}
		if delivered(server, l.socket(l.stranger, 82), l.at(l.stranger, 82), false) {
			l.Error("the server's port reached a peer that may not call it")
		}
		l.apply(policy.Enforce, both(egress(), ingress()))
		if delivered(server, last.(*net.UDPConn), last.LocalAddr().(*net.UDPAddr).AddrPort(), false) {
			l.Error("the server's port reached a revoked client")
		}
	})
}

// While the spill set has room, a UDP server reaches only the peers that sent a request.
func TestSpillSetStaysExact(t *testing.T) {
	eachCrowdLab(t, []string{"served"}, func(l *crowdLab) {
		server := l.socket(l.pod, 80)
		go echoUDP(server)
		l.apply(policy.Enforce, egress())
		for i := range crowdSize {
			l.call("udp", i)
		}
		if n := l.elements("spill_served"); n != crowdSize-smallSet {
			l.Errorf("%d requests spilled, want %d", n, crowdSize-smallSet)
		}
		if delivered(server, l.socket(l.stranger, 82), l.at(l.stranger, 82), false) {
			l.Error("the server's port reached a peer that sent no request")
		}
	})
}

// A UDP client gets every response, and no mode mistakes a response for an incoming connection.
func TestFullSetsAnswerEveryRequest(t *testing.T) {
	eachCrowdLab(t, everyLimitedSet, func(l *crowdLab) {
		l.crowd.serve(l, 0, 53)
		var last *net.UDPConn
		port := uint16(20000)
		for _, mode := range []policy.Mode{policy.Learn, policy.AlertMode, policy.Enforce} {
			l.apply(mode, both(egress(allows(l.crowd)...), ingress()))
			for i := range crowdSize {
				port++
				if last = l.socket(l.pod, port); !delivered(last, last, l.at(l.crowd, 53), true) {
					l.Fatalf("%s: request %d got no response", mode, i)
				}
			}
			table := l.pod.ns.have.Tables[0]
			for _, s := range table.Sets {
				if s.Counted && strings.Contains(s.Name, "_in") {
					if list, err := l.pod.ns.dynamicElements(table, s); err != nil || len(list) > 0 {
						l.Errorf("%s: %d responses recorded in %s: %v", mode, len(list), s.Name, err)
					}
				}
			}
		}
		if delivered(l.socket(l.stranger, 53), last, l.at(l.pod, port), false) {
			l.Error("a peer that the pod may not call reached its port")
		}
	})
}

// Enforcement keeps open connections even if they do not fit in the reply set.
func TestEnforceWithMoreClientsThanFit(t *testing.T) {
	eachCrowdLab(t, everyLimitedSet, func(l *crowdLab) {
		l.pod.serve(l, 80, 0)
		l.apply(policy.Learn, policy.Sides{})
		var open []net.Conn
		for i := range crowdSize {
			open = append(open, l.call("tcp", i))
		}
		l.apply(policy.Enforce, egress())
		for i, c := range open {
			if !exchange(c, []byte("again"), kerneltest.Patience(true)) {
				l.Fatalf("connection %d was cut", i)
			}
		}
	})
}

// The fallback ends once the open connections fit, and not before.
func TestReclaimReplies(t *testing.T) {
	eachCrowdLab(t, everyLimitedSet, func(l *crowdLab) {
		l.pod.serve(l, 80, 0)
		l.apply(policy.Enforce, egress())
		var open []net.Conn
		for i := range crowdSize {
			open = append(open, l.call("tcp", i))
		}
		if n := l.reclaim(); n == 0 {
			l.Fatal("the fallback ends although the open connections do not fit")
		}
		for _, c := range open[1 : crowdSize-1] {
			c.Close()
		}
		wait.Until(l.T, "the connections are closed", func() (any, bool) {
			sockets, err := l.pod.ns.sockets()
			return []any{sockets, err}, err == nil && len(sockets.Open) == 2
		})
		if lasting, clients := l.reclaim(), l.elements("served"); lasting != 0 || clients != 2 {
			l.Fatalf("%d ports stay in fallback and %d clients are recorded, want 0 and 2", lasting, clients)
		}
		for _, c := range []net.Conn{open[0], open[crowdSize-1]} {
			if !exchange(c, []byte("again"), kerneltest.Patience(true)) {
				l.Errorf("the connection from %s was cut", c.LocalAddr())
			}
		}
	})
}

// reclaim calls ReclaimReplies, removes the port records that would expire within a minute, and counts the others.
func (l *crowdLab) reclaim() (lasting int) {
	l.Helper()
	ns := l.pod.ns
	if err := ns.ReclaimReplies(); err != nil {
		l.Fatal(err)
	}
	for _, t := range ns.have.Tables {
		s := t.Set(ruleset.Family{V6: l.v6}.ServedPorts())
		ports, _, err := ns.established(t, s)
		if lasting += len(ports); err == nil && len(ports) == 0 {
			err = ns.commit([]Change{{Op: FlushSet, Table: t, Name: s.Name, Set: s}})
		}
		if err != nil {
			l.Fatal(err)
		}
	}
	return lasting
}
