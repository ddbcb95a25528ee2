//go:build !race

package firewall

import (
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/sample"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kerneltest"
	"github.com/bulkhead-firewall/bulkhead/internal/protocol/subnet"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// withoutIPv6 leaves the workload only its link-local IPv6 address.
func (w *testWorkload) withoutIPv6(t testing.TB) {
	kerneltest.In(t, w.path, "ip", "addr", "del", w.v6.String()+"/64", "dev", "eth0")
	w.ifc.Addrs = []netip.Addr{w.v4}
	w.v6 = subnet.LinkLocal(w.ifc.MAC)
}

// withLateIPv6 makes the IPv6 address one that the workload may use, but that the runtime did not assign.
func (w *testWorkload) withLateIPv6() {
	w.ifc.Addrs = []netip.Addr{w.v4}
	w.ifc.Others = []netip.Addr{w.v6}
}

// Both ends of each range of addresses and ports are inside, and their neighbors outside.
func TestEdgesOfInlineBlocks(t *testing.T) {
	t.Parallel()
	node := newTestNode(t)
	w := node.workload(t)
	var peers []*testWorkload // the addresses 3 to 10
	for range 8 {
		peers = append(peers, node.workload(t))
	}
	for _, server := range append(peers, w) {
		for port := uint16(79); port <= 82; port++ {
			server.serve(t, port, port)
		}
	}
	entries := []policy.Entry{
		testEntry("10.77.0.4/30", identity.TCP, 80, 81), testEntry("10.77.0.8/31", identity.TCP, 80, 81),
		testEntry("fd77::4/126", identity.TCP, 80, 81), testEntry("fd77::8/127", identity.TCP, 80, 81),
		testEntry("10.77.0.4/30", identity.UDP, 80, 80), testEntry("fd77::4/126", identity.UDP, 80, 80),
	}
	w.apply(t, policy.Enforce, both(egress(entries...), ingress(entries...)))

	var calls sync.WaitGroup
	defer calls.Wait()
	expect := func(client, server *testWorkload, network string, port uint16, want bool) {
		for _, a := range []netip.Addr{server.v4, server.v6} {
			calls.Go(func() {
				to := netip.AddrPortFrom(a, port)
				if got := client.talks(network, to, kerneltest.Patience(want)); got != want {
					t.Errorf("%s from %s to %s: passes %t, want %t", network, client.v4, to, got, want)
				}
			})
		}
	}
	for _, peer := range peers {
		n := peer.v4.As4()[3]
		for port := uint16(79); port <= 82; port++ {
			for network, want := range map[string]bool{
				"tcp": 4 <= n && n <= 9 && (port == 80 || port == 81),
				"udp": 4 <= n && n <= 7 && port == 80,
			} {
				expect(w, peer, network, port, want)
				expect(peer, w, network, port, want)
			}
		}
	}
}

// A peer such as the node can call the link-local address of a workload without other IPv6 addresses.
func TestLinkLocalCallsFollowPolicy(t *testing.T) {
	t.Parallel()
	node := newTestNode(t)
	w, peer, stranger := node.workload(t), node.workload(t), node.workload(t)
	for _, each := range []*testWorkload{w, peer, stranger} {
		each.withoutIPv6(t)
		each.serve(t, 80, 0)
	}
	expect := func(client, server *testWorkload, want bool) {
		t.Helper()
		// Go caches the names of interfaces across namespaces, so the zone is an index.
		var index int
		if _, err := fmt.Sscanf(kerneltest.In(t, client.path, "ip", "-o", "link", "show", "eth0"), "%d:", &index); err != nil {
			t.Fatal(err)
		}
		to := netip.AddrPortFrom(server.v6.WithZone(fmt.Sprint(index)), 80)
		if got := client.talks("tcp", to, kerneltest.Patience(want)); got != want {
			t.Errorf("from %s to %s: passes %t, want %t", client.v6, to, got, want)
		}
	}
	whole := testEntry(peer.v6.String(), 0, 0, 0)

	w.apply(t, policy.Enforce, both(egress(), ingress(whole)))
	expect(peer, w, true)
	expect(stranger, w, false)
	expect(w, peer, false)

	w.apply(t, policy.Enforce, both(egress(whole), ingress()))
	expect(w, peer, true)
	expect(w, stranger, false)
	expect(peer, w, false)
}

// TestChangeOfLayoutHasNoThirdState moves a permission between rules and sets, at both ends of a call. Each request has a
// new socket, so that no cached verdict hides the rules.
func TestChangeOfLayoutHasNoThirdState(t *testing.T) {
	t.Parallel()
	var blocks []policy.Entry
	for _, block := range []string{"10.77.0.0/30", "fd77::/126"} {
		blocks = append(blocks, testEntry(block, identity.TCP, 80, 80), testEntry(block, identity.UDP, 53, 53))
	}
	forms := func(peer *testWorkload) [][]policy.Entry {
		return tourOfPairs([][]policy.Entry{
			blocks,
			slices.Concat(blocks, sample.Blocks(1)),
			slices.Concat(blocks, sample.Blocks(ruleset.MaxInlineBlocks)),
			allows(peer),
			everything(peer),
		})
	}

	for _, guarded := range []bool{true, false} {
		t.Run(fmt.Sprintf("guarded=%v", guarded), func(t *testing.T) {
			node := newTestNode(t)
			client, server, stranger := node.workload(t), node.workload(t), node.workload(t)
			for _, w := range []*testWorkload{client, server, stranger} {
				w.serve(t, 80, 53)
				w.withLateIPv6()
				if !guarded {
					w.unguarded()
				}
			}
			for _, w := range []*testWorkload{client, server, stranger} { // the guards announce only assigned addresses
				for _, to := range []*testWorkload{client, server, stranger} {
					kerneltest.In(t, w.path, "ip", "neigh", "replace", to.v6.String(), "lladdr", to.ifc.MAC.String(), "dev", "eth0")
				}
			}
			kerneltest.In(t, client.path, "sysctl", "-qw", "net.ipv4.ip_local_port_range=40000 40999") // changes list the requests
			out, in := forms(server), forms(client)
			change := func(i int) {
				client.apply(t, policy.Enforce, both(egress(out[i]...), ingress()))
				server.apply(t, policy.Enforce, both(egress(), ingress(in[i]...)))
			}
			change(0)

			streams := startStreams(t, client, server)
			defer keepCalling(t, client, server, true)()
			defer keepCalling(t, client, stranger, false)()
			defer keepCalling(t, stranger, server, false)()
			for i := range out {
				change(i)
				for _, s := range streams {
					s.wait(t, 1)
				}
			}
			for _, s := range streams {
				s.end(t)
			}
		})
	}
}

// keepCalling sends UDP requests of both families until stop is called, and checks the verdict of each.
func keepCalling(t *testing.T, client, server *testWorkload, want bool) (stop func()) {
	patience := kerneltest.Patience(want)
	if !want {
		patience /= 50 // many attempts find a short gap more often than a few patient ones
	}
	var done atomic.Bool
	var senders sync.WaitGroup
	for _, a := range []netip.Addr{server.v4, server.v6} {
		senders.Go(func() {
			for !done.Load() {
				if got := client.talks("udp", netip.AddrPortFrom(a, 53), patience); got != want {
					t.Errorf("from %s to %s: passes %t, want %t", client.v4, a, got, want)
					return
				}
			}
		})
	}
	return func() {
		done.Store(true)
		senders.Wait()
	}
}

// A daemon finds the blocks of its predecessor and keeps their calls, whether they were in rules or in sets.
func TestRestartWithOtherLayout(t *testing.T) {
	t.Parallel()
	node := newTestNode(t)
	w, peer := node.workload(t), node.workload(t)
	w.serve(t, 80, 53)
	peer.serve(t, 80, 53)
	blocks := []policy.Entry{testEntry("10.77.0.0/24", 0, 0, 0), testEntry("fd77::/64", 0, 0, 0)}
	sides := both(egress(blocks...), ingress(blocks...))
	w.apply(t, policy.Enforce, sides)

	streams := append(startStreams(t, w, peer), startStreams(t, peer, w)...)
	for _, compile := range []func(Spec) *Ruleset{ruleset.CompileGrouped, Compile} {
		w.close(t)
		if got := w.open(t).ActiveSides(policy.Enforce); !got.Equal(sides) {
			t.Errorf("the active sides are %v, want %v", got, sides)
		}
		if n, err := w.ns.Apply(compile(w.spec(policy.Enforce, sides))); err != nil || n == 0 {
			t.Fatalf("%d changes, error %v; want other rules", n, err)
		}
		if err := w.ns.Check(); err != nil {
			t.Error(err)
		}
		for _, s := range streams {
			s.wait(t, 10)
		}
	}
	for _, s := range streams {
		s.end(t)
	}
}
