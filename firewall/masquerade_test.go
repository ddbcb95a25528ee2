package firewall

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kerneltest"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/testseed"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// masquerade returns an active filter for masqueraded clients.
func (n *testNode) masquerade(t *testing.T) *Masquerade {
	t.Helper()
	file, err := nft.OpenNode(n.path)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	s, err := nft.OpenSocket(file, n.path)
	if err != nil {
		t.Fatal(err)
	}
	m := newMasquerade(s, 0)
	t.Cleanup(func() { _ = m.Close() })
	if err := m.Begin(); err != nil {
		t.Fatal(err)
	}
	return m
}

// TestMasqueradedClientOfClass checks the verdicts of a workload that shares its clients with another.
func TestMasqueradedClientOfClass(t *testing.T) {
	t.Parallel()
	node := newTestNode(t)
	client, server := node.workload(t), node.workload(t)
	kerneltest.In(t, node.path, "sysctl", "-qw", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1")
	kerneltest.In(t, client.path, "ip", "-6", "route", "add", "default", "via", "fd77::1")
	server.serve(t, 80, 53)
	vip, m := node.serviceFor(t, server, "ct status dnat masquerade"), node.masquerade(t)
	clients := func(usual, allowed, denied []policy.Entry) policy.Sides {
		sides := ingress(append(permit(usual, crowd(minGroupSize)...), allowed...)...)
		sides.Ingress.Denied = policy.ListOf(denied...)
		return sides
	}
	addrs := []netip.Addr{client.v4, client.v6}
	ports, peer, ranges := permit(webAndDNS, addrs...), permit(allPorts, addrs...), permit(portRanges, addrs...)
	blocks := []policy.Entry{testEntry("10.77.0.0/24", 0, 0, 0), testEntry("fd77::/64", 0, 0, 0)}
	for _, step := range []struct {
		name          string
		server, other policy.Sides
		want          bool
	}{
		{"ports of both", clients(webAndDNS, ports, nil), clients(webAndDNS, ports, nil), true},
		{"ports of the other", clients(webAndDNS, nil, nil), clients(webAndDNS, ports, nil), false},
		{"own ports", clients(webAndDNS, ports, nil), clients(webAndDNS, nil, nil), true},
		{"all ports of both", clients(webAndDNS, peer, nil), clients(webAndDNS, peer, nil), true},
		{"blocks of both", clients(webAndDNS, blocks, nil), clients(webAndDNS, blocks, nil), true},
		{"denied by both", clients(webAndDNS, blocks, ports), clients(webAndDNS, blocks, ports), false},
		{"ranges of both", clients(portRanges, ranges, nil), clients(portRanges, ranges, nil), true},
		{"ranges of the other", clients(portRanges, nil, nil), clients(portRanges, ranges, nil), false},
		{"own ranges", clients(portRanges, ranges, nil), clients(portRanges, nil, nil), true},
		{"denied ranges", clients(portRanges, ranges, ports), clients(portRanges, ranges, nil), false},
		{"denied by the other", clients(webAndDNS, blocks, nil), clients(webAndDNS, blocks, peer), true},
	} {
		other := ingressSpec(1, step.other.Ingress.Entries, step.other.Ingress.Denied)
		for id, spec := range map[string]Spec{"server": server.spec(policy.Enforce, step.server), "other": other} {
			if err := m.Put(id, spec, nil); err != nil {
				t.Fatalf("%s: %v", step.name, err)
			}
		}
		if len(m.layout.classes) != 1 {
			t.Fatalf("%s: %d classes, want 1", step.name, len(m.layout.classes))
		}
		for _, v6 := range []bool{false, true} {
			if got := client.talks("tcp", netip.AddrPortFrom(vip.addr(v6), 80), kerneltest.Patience(step.want)); got != step.want {
				t.Errorf("%s, %s: connected: %v", step.name, familyName(v6), got)
			}
		}
	}
}

// TestMasqueradeUpdates applies random updates concurrently, and compares the table with one that is written at once.
func TestMasqueradeUpdates(t *testing.T) {
	t.Parallel()
	node := newTestNode(t)
	m, next := node.masquerade(t), randomIngress(rand.New(rand.NewPCG(testseed.Get(t), 2)), 6)
	for range 50 {
		var updates sync.WaitGroup
		for range 4 {
			n, spec, runs := next()
			updates.Go(func() {
				update := func() error { return m.Put(fmt.Sprint(n), spec, nil) }
				if !runs {
					update = func() error { return m.Forget(fmt.Sprint(n)) }
				}
				if err := update(); err != nil {
					t.Error(err)
				}
			})
		}
		updates.Wait()
	}
	want := newTableModel(m.table).commit(t, m.layout.contents())
	sets := slices.Clone(m.table.Sets)
	for _, c := range m.layout.classes {
		sets = append(sets, c.sets()...)
	}
	for _, s := range sets {
		got := 0
		err := eachElement(m.sock, m.table, s, func(string, uint64) { got++ })
		if err != nil || got != len(want[s.Name]) {
			t.Errorf("set %s has %d elements, want %d: %v", s.Name, got, len(want[s.Name]), err)
		}
	}
	listed := kerneltest.In(t, node.path, "nft", "-t", "list", "table", "inet", MasqueradeTable)
	if got := strings.Count(listed, "\tset ") + strings.Count(listed, "\tmap "); got != len(sets) {
		t.Errorf("nft lists %d sets, want %d:\n%s", got, len(sets), listed)
	}
}
