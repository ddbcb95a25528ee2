package firewall

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/nodefilter"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/sample"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kerneltest"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// filterLab is a client that reaches a server through a masqueraded Service address.
type filterLab struct {
	t                   *testing.T
	node                *testNode
	client, server, vip *testWorkload
	filter              *nodefilter.Filter
}

func newFilterLab(t *testing.T) *filterLab {
	l := &filterLab{t: t, node: newTestNode(t)}
	l.client, l.server = l.node.workload(t), l.node.workload(t)
	kerneltest.In(t, l.node.path, "sysctl", "-qw", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1")
	// The kernel limits the ICMP errors to each address, which would turn some rejections into timeouts.
	kerneltest.In(t, l.node.path, "sysctl", "-qw", "net.ipv4.icmp_ratelimit=0", "net.ipv6.icmp.ratelimit=0")
	kerneltest.In(t, l.client.path, "ip", "-6", "route", "add", "default", "via", "fd77::1")
	l.server.serve(t, 80, 53)
	l.vip = l.node.serviceFor(t, l.server, "ct status dnat masquerade")
	l.reopen()
	l.check(l.filter.Start())
	return l
}

func (l *filterLab) check(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

// reopen replaces the filter, as a restart of the daemon does.
func (l *filterLab) reopen() {
	l.t.Helper()
	s, err := nft.Open(l.node.path)
	l.check(err)
	l.t.Cleanup(func() { _ = s.Close() })
	l.filter = nodefilter.New(nodefilter.Config{Socket: s})
	l.check(l.filter.Inherit())
}

func (l *filterLab) ingress(mode policy.Mode, sides policy.Sides) nodefilter.Ingress {
	return nodefilter.Ingress{Spec: l.server.spec(mode, sides)}
}

func (l *filterLab) put(id string, in nodefilter.Ingress) {
	l.t.Helper()
	l.check(l.filter.PutIngress(id, in))
}

// want checks whether TCP and UDP traffic passes, in both families.
func (l *filterLab) want(when string, to *testWorkload, want bool) {
	l.t.Helper()
	var tries sync.WaitGroup
	for _, v6 := range []bool{false, true} {
		for _, p := range probes[:2] {
			tries.Go(func() {
				if got := p.try(l.client, to, v6, kerneltest.Patience(want)); got != want {
					l.t.Errorf("%s: %s %s passes: %v", when, familyName(v6), p.name, got)
				}
			})
		}
	}
	tries.Wait()
}

// wantRejected checks that denied requests fail without a timeout.
func (l *filterLab) wantRejected(from, to *testWorkload, reset bool) {
	l.t.Helper()
	for v6, prohibited := range map[bool]error{false: unix.EHOSTUNREACH, true: unix.EACCES} {
		refused := prohibited
		if reset {
			refused = unix.ECONNREFUSED
		}
		if _, err := from.dial("tcp", netip.AddrPortFrom(to.addr(v6), 80), kerneltest.Patience(true)); !errors.Is(err, refused) {
			l.t.Errorf("%s TCP: %v, want %v", familyName(v6), err, refused)
		}
		if err := from.udpError(l.t, to.addr(v6)); !errors.Is(err, prohibited) {
			l.t.Errorf("%s UDP: %v, want %v", familyName(v6), err, prohibited)
		}
	}
}

// wantRecords checks that the filter reports the client's four requests with a verdict.
func (l *filterLab) wantRecords(verdict policy.Verdict, tcpPort uint16) {
	l.t.Helper()
	var records []flow.Record
	wait.Until(l.t, "the records with verdict "+verdict.String(), func() (any, bool) { // no response shows that a denied packet has arrived
		read, err := l.filter.Read()
		l.check(err)
		records = slices.DeleteFunc(append(records, read...), func(r flow.Record) bool {
			return r.Verdict != verdict || r.Workload != "server" || r.Client != l.client.addr(r.Client.Is6()) ||
				r.Server != l.server.v4 && r.Server != l.server.v6 || r.Protocol == identity.TCP && r.Port != tcpPort
		})
		return records, len(records) >= 4
	})
	if len(records) != 4 {
		l.t.Errorf("records with verdict %v: %+v", verdict, records)
	}
}

func (l *filterLab) tables() string {
	return kerneltest.In(l.t, l.node.path, "nft", "-t", "list", "ruleset")
}

func TestNodeFilterModes(t *testing.T) {
	t.Parallel()
	l := newFilterLab(t)
	l.put("server", l.ingress(policy.AlertMode, ingress()))
	l.want("alert", l.vip, true)
	l.wantRecords(policy.Alert, 80)
	l.put("server", l.ingress(policy.Enforce, ingress()))
	l.want("denied", l.vip, false)
	l.wantRecords(policy.Deny, 80)
	l.put("server", l.ingress(policy.Enforce, sample.Rejecting(ingress())))
	l.wantRejected(l.client, l.vip, false)
	l.wantRejected(l.node.remoteHost(t), l.vip, true)
	l.put("server", l.ingress(policy.Enforce, sample.Rejecting(ingress(allows(l.client)...))))
	l.want("allowed", l.vip, true)
	l.wantRecords(policy.Allow, 80)
	l.check(l.filter.Remove("server"))
	if strings.Contains(l.tables(), "hook forward") {
		t.Error("the forward hook remains although no workload rejects")
	}
}

func TestNodeFilterBackends(t *testing.T) {
	t.Parallel()
	l := newFilterLab(t)
	clients := []netip.Addr{l.client.v4, l.client.v6}
	denied, draining := nodefilter.Egress{Clients: clients, Reject: true}, nodefilter.Egress{Clients: clients, Reject: true}
	for _, v6 := range []bool{false, true} {
		for _, e := range sample.WebAndDNS {
			port := identity.VIPKey{Addr: l.vip.addr(v6), Protocol: e.Protocol, Port: e.Port}
			draining.Draining = append(draining.Draining, port)
			denied.Denied = append(denied.Denied, policy.DeniedBackend{Service: port, Backend: netip.AddrPortFrom(l.server.addr(v6), e.Port)})
		}
	}
	l.check(l.filter.PutEgress("client", draining))
	l.wantRejected(l.client, l.vip, true)
	l.check(l.filter.PutEgress("client", denied))
	l.reopen()
	l.want("inherited", l.vip, false)
	l.check(l.filter.DropInheritedEgress(func(netip.Addr) bool { return true }))
	l.want("dropped", l.vip, true)
}

// ICMP errors about an allowed connection pass, although policy allows no ICMP.
func TestNodeFilterPathMTU(t *testing.T) {
	t.Parallel()
	l := newFilterLab(t)
	l.put("server", l.ingress(policy.Enforce, ingress(testEntry(l.client.v4.String(), identity.UDP, 53, 53), testEntry(l.client.v6.String(), identity.UDP, 53, 53))))
	kerneltest.In(t, l.client.path, "nft", "table inet router { chain in { type filter hook input priority 0; udp sport 53 reject; }; }")
	kerneltest.In(t, l.server.path, "nft", "table inet count { counter v4 {}; counter v6 {}; chain in { type filter hook input priority 0; "+
		"icmp type destination-unreachable counter name v4; icmpv6 type destination-unreachable counter name v6; }; }")
	wait.Until(t, "the server receives the errors", func() (any, bool) {
		for _, v6 := range []bool{false, true} {
			probes[1].try(l.client, l.vip, v6, kerneltest.Patience(false))
		}
		got := kerneltest.In(t, l.server.path, "nft", "list", "counters")
		return got, !strings.Contains(got, "packets 0 ")
	})
}

func TestNodeFilterNewestOwnsAddress(t *testing.T) {
	t.Parallel()
	l := newFilterLab(t)
	leftover, current := l.ingress(policy.Learn, policy.Sides{}), l.ingress(policy.Enforce, ingress())
	leftover.Since, current.Since = time.Unix(1, 0), time.Unix(2, 0)
	for _, first := range []string{"leftover", "server"} {
		l.put(first, map[string]nodefilter.Ingress{"leftover": leftover, "server": current}[first])
		l.put("leftover", leftover)
		l.put("server", current)
		l.want("both exist, "+first+" first", l.vip, false)
		l.check(l.filter.Remove("leftover"))
		l.want("the leftover is removed", l.vip, false)
		l.check(l.filter.Remove("server"))
	}
	l.put("server", current)
	l.put("newer", nodefilter.Ingress{Spec: leftover.Spec, Since: time.Unix(3, 0)})
	l.want("a newer workload has the address", l.vip, true)
	l.check(l.filter.Remove("newer"))
	l.want("the address returns", l.vip, false)
}

// Inherited rules apply until their address is claimed or pruned, through any number of restarts.
func TestNodeFilterInherits(t *testing.T) {
	t.Parallel()
	l := newFilterLab(t)
	for _, end := range []func(){
		func() { l.put("server", l.ingress(policy.Enforce, ingress(allows(l.client)...))) },
		func() { l.check(l.filter.Prune(func(netip.Addr) bool { return false }, false)) },
	} {
		l.put("server", l.ingress(policy.Enforce, ingress(sample.Permit(sample.WebAndDNS, sample.Crowd(ruleset.MinGroupSize)...)...)))
		for range 2 {
			l.reopen()
			l.check(l.filter.Start())
			l.check(l.filter.Prune(func(netip.Addr) bool { return true }, true))
		}
		l.want("inherited", l.vip, false)
		end()
		l.want("released", l.vip, true)
		if n := strings.Count(l.tables(), "table inet "+MasqueradeTable); n != 1 {
			t.Errorf("%d tables, want 1", n)
		}
	}
}

// Restarts and changes of the layout neither drop an allowed datagram nor pass a denied one.
func TestNodeFilterChangesLoseNothing(t *testing.T) {
	t.Parallel()
	l := newFilterLab(t)
	const allowed, denied = 700, 701
	kerneltest.In(t, l.server.path, "nft", "table inet count { counter allowed {}; counter denied {}; chain in { type filter hook input priority 0; "+
		"udp dport 700 counter name allowed drop; udp dport 701 counter name denied drop; }; }")
	entry := func(peer string, from, to uint16) policy.Entry { return testEntry(peer, identity.UDP, from, to) }
	client, block := l.client.v4.String(), "10.77.0.0/24"
	variants := []policy.Sides{
		ingress(entry(client, allowed, allowed)),
		ingress(entry(block, allowed, allowed)),
		denyIn(ingress(entry(block, allowed, denied)), entry(client, denied, denied)),
		denyIn(ingress(entry(block, allowed, denied)), entry(block, denied, denied+1)),
		denyIn(policy.Sides{}, entry(client, denied, denied)),
		ingress(append(sample.Permit(sample.PortRanges, sample.Crowd(ruleset.MinGroupSize)...), entry(block, allowed, allowed))...),
	}
	l.put("server", l.ingress(policy.Enforce, variants[0]))
	l.want("neighbors are resolved", l.server, true)
	socket, sent := udpSocket(t, l.client, 4000), 0
	var stop atomic.Bool
	var sender sync.WaitGroup
	sender.Go(func() {
		for ; !stop.Load() && sent < 1e6; sent++ {
			for _, port := range []uint16{allowed, denied} {
				_, _ = socket.WriteToUDPAddrPort([]byte{0}, netip.AddrPortFrom(l.vip.v4, port))
			}
		}
	})
	finish := func() { stop.Store(true); sender.Wait() }
	defer finish()
	for i := range 4 * len(variants) {
		if i%5 == 0 {
			l.reopen()
		}
		l.put("server", l.ingress(policy.Enforce, variants[i%len(variants)]))
		l.check(l.filter.Start())
	}
	finish()
	for name, want := range map[string]int{"allowed": sent, "denied": 0} {
		if got := kerneltest.In(t, l.server.path, "nft", "list", "counter", "inet", "count", name); !strings.Contains(got, fmt.Sprintf("packets %d ", want)) {
			t.Errorf("want %d datagrams: %s", want, got)
		}
	}
}

// An echo server on the node acts as the proxy for port 8080 of an IPv4-only workload.
func TestNodeFilterPublishedPorts(t *testing.T) {
	t.Parallel()
	l := newFilterLab(t)
	host := &testWorkload{path: l.node.path, v4: testGateways[0], v6: testGateways[1]}
	host.serve(t, 80, 53)
	publish := func(mode policy.Mode, sides policy.Sides) {
		in := l.ingress(mode, sides)
		in.Spec.Interfaces[0].Addrs = []netip.Addr{l.server.v4}
		for _, a := range []netip.Addr{host.v4, netip.IPv6Unspecified()} {
			in.Published = append(in.Published, nodefilter.Port{Host: netip.AddrPortFrom(a, 80), Protocol: identity.TCP, Port: 8080},
				nodefilter.Port{Host: netip.AddrPortFrom(a, 53), Protocol: identity.UDP, Port: 53})
		}
		l.put("server", in)
	}
	allowed := ingress(sample.Permit([]policy.Entry{{Protocol: identity.TCP, Port: 8080, EndPort: 8080}, sample.WebAndDNS[1]}, l.client.v4, l.client.v6)...)
	proxied := flow.Record{Server: l.server.v4, Protocol: identity.TCP, Port: 8080}
	publish(policy.Enforce, ingress())
	l.want("denied", host, false)
	l.wantRecords(policy.Deny, 8080)
	if l.filter.Hides(proxied) {
		t.Error("a connection of the node is hidden although no client passed")
	}
	publish(policy.Enforce, sample.Rejecting(ingress()))
	l.wantRejected(l.client, host, true)
	publish(policy.AlertMode, ingress())
	l.want("alert", host, true)
	l.wantRecords(policy.Alert, 8080)
	publish(policy.Enforce, allowed)
	l.want("allowed", host, true)
	l.wantRecords(policy.Allow, 8080)
	if !l.filter.Hides(proxied) {
		t.Error("the proxy's connection is not hidden")
	}
	publish(policy.Enforce, ingress())
	wantTraffic(t, "from the node", host, host, true)
	if l.filter.Hides(proxied) {
		t.Error("the clients of the proxy hide the node's own call")
	}
	publish(policy.Enforce, allowed)

	open, err := l.client.dial("tcp", netip.AddrPortFrom(host.v6, 80), kerneltest.Patience(true))
	l.check(err)
	defer open.Close()
	publish(policy.Enforce, denyIn(allowed, testEntry("10.77.0.0/24", 0, 0, 0), testEntry("fd77::/64", 0, 0, 0)))
	_ = open.SetDeadline(deadline(true))
	_, _ = open.Write([]byte{0})
	if _, err := open.Read(make([]byte, 1)); !errors.Is(err, unix.ECONNRESET) {
		t.Errorf("a revoked connection: %v, want a reset", err)
	}

	l.reopen()
	l.check(l.filter.Prune(func(netip.Addr) bool { return true }, true))
	l.want("inherited", host, false)
	publish(policy.Enforce, allowed)
	l.want("claimed again", host, true)
	l.check(l.filter.Remove("server"))
	if _, err := l.filter.Read(); err != nil || strings.Contains(l.tables(), "published") {
		t.Errorf("the table remains without ports: %v", err)
	}
}

// TestNodeFilterClasses checks the verdicts of a workload that shares its clients with another.
func TestNodeFilterClasses(t *testing.T) {
	t.Parallel()
	l := newFilterLab(t)
	client := l.client
	clients := func(usual, allowed, denied []policy.Entry) policy.Sides {
		sides := ingress(append(sample.Permit(usual, sample.Crowd(ruleset.MinGroupSize)...), allowed...)...)
		sides.Ingress.Denied = policy.ListOf(denied...)
		return sides
	}
	addrs := []netip.Addr{client.v4, client.v6}
	ports, peer, ranges := sample.Permit(sample.WebAndDNS, addrs...), sample.Permit(sample.AllPorts, addrs...), sample.Permit(sample.PortRanges, addrs...)
	blocks := []policy.Entry{testEntry("10.77.0.0/24", 0, 0, 0), testEntry("fd77::/64", 0, 0, 0)}
	for _, step := range []struct {
		name          string
		server, other policy.Sides
		want          bool
	}{
		{"ports of both", clients(sample.WebAndDNS, ports, nil), clients(sample.WebAndDNS, ports, nil), true},
		{"ports of the other", clients(sample.WebAndDNS, nil, nil), clients(sample.WebAndDNS, ports, nil), false},
		{"own ports", clients(sample.WebAndDNS, ports, nil), clients(sample.WebAndDNS, nil, nil), true},
		{"all ports of both", clients(sample.WebAndDNS, peer, nil), clients(sample.WebAndDNS, peer, nil), true},
		{"blocks of both", clients(sample.WebAndDNS, blocks, nil), clients(sample.WebAndDNS, blocks, nil), true},
		{"denied by both", clients(sample.WebAndDNS, blocks, ports), clients(sample.WebAndDNS, blocks, ports), false},
		{"ranges of both", clients(sample.PortRanges, ranges, nil), clients(sample.PortRanges, ranges, nil), true},
		{"ranges of the other", clients(sample.PortRanges, nil, nil), clients(sample.PortRanges, ranges, nil), false},
		{"own ranges", clients(sample.PortRanges, ranges, nil), clients(sample.PortRanges, nil, nil), true},
		{"denied ranges", clients(sample.PortRanges, ranges, ports), clients(sample.PortRanges, ranges, nil), false},
		{"denied by the other", clients(sample.WebAndDNS, blocks, nil), clients(sample.WebAndDNS, blocks, peer), true},
	} {
		other := Spec{Mode: policy.Enforce, Sides: step.other, Interfaces: []Interface{{Addrs: []netip.Addr{netip.MustParseAddr("10.77.1.1"), netip.MustParseAddr("fd77::101")}}}}
		l.put("server", l.ingress(policy.Enforce, step.server))
		l.put("other", nodefilter.Ingress{Spec: other})
		if n := strings.Count(kerneltest.In(t, l.node.path, "nft", "-t", "list", "table", "inet", MasqueradeTable), "chain class"); n != len(ruleset.Families) {
			t.Fatalf("%s: %d chains of classes, want those of one", step.name, n)
		}
		for _, v6 := range []bool{false, true} {
			if got := client.talks("tcp", netip.AddrPortFrom(l.vip.addr(v6), 80), kerneltest.Patience(step.want)); got != step.want {
				t.Errorf("%s, %s: connected: %v", step.name, familyName(v6), got)
			}
		}
	}
}
