package firewall

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kerneltest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// crowd returns n addresses of each family that no test workload has.
func crowd(n int) (out []netip.Addr) {
	for i := range n {
		out = append(out, netip.AddrFrom4([4]byte{10, 60, byte(i >> 8), byte(i)}), netip.AddrFrom16([16]byte{0: 0xfd, 1: 0x60, 14: byte(i >> 8), 15: byte(i)}))
	}
	return out
}

// Permissions without a peer.
var (
	webAndDNS = []policy.Entry{{Protocol: identity.TCP, Port: 80, EndPort: 80}, {Protocol: identity.UDP, Port: 53, EndPort: 53}}
	withHTTPS = append([]policy.Entry{{Protocol: identity.TCP, Port: 443, EndPort: 443}}, webAndDNS...)
	allPorts  = []policy.Entry{{}}
	// portRanges overlap, and include webAndDNS.
	portRanges = []policy.Entry{{Protocol: identity.TCP, Port: 70, EndPort: 85}, {Protocol: identity.TCP, Port: 81, EndPort: 90}, {Protocol: identity.UDP, EndPort: 65535}}
	withPing   = append([]policy.Entry{{Protocol: identity.ICMP, Port: 8, EndPort: 8}, {Protocol: identity.ICMPv6, Port: 128, EndPort: 128}}, portRanges...)
)

func permit(permissions []policy.Entry, peers ...netip.Addr) (out []policy.Entry) {
	for _, a := range peers {
		for _, e := range permissions {
			e.Peer = identity.Single(a)
			out = append(out, e)
		}
	}
	return out
}

func TestGroupsReplaceElements(t *testing.T) {
	large, small := crowd(minGroupSize), crowd(minGroupSize-1)
	for name, c := range map[string]struct {
		sides            policy.Sides
		groups, elements int
	}{
		"two ports":       {ingress(permit(webAndDNS, large...)...), 2, len(large) + 2*2},
		"both directions": {both(egress(permit(allPorts, large...)...), ingress(permit(allPorts, large...)...)), 2, len(large)},
		"mixed":           {both(egress(permit(allPorts, large...)...), ingress(permit(withHTTPS, large...)...)), 2, len(large) + 2*3},
		"ranges":          {ingress(permit(portRanges, large...)...), 2, len(large) + 2*2},
		"ICMP":            {ingress(permit(withPing[:2], large...)...), 2, len(large) + 2},
		"one port":        {ingress(permit(webAndDNS[:1], large...)...), 0, len(large)},
		"few peers":       {ingress(permit(webAndDNS, small...)...), 0, 2 * len(small)},
	} {
		table := Compile(Spec{Mode: policy.Enforce, Sides: c.sides}).Tables[0]
		elements := 0
		for _, s := range table.Sets {
			elements += len(s.Elements())
		}
		if groups := len(groupsIn(table)); groups != c.groups || elements != c.elements {
			t.Errorf("%s: %d groups and %d elements, want %d and %d", name, groups, elements, c.groups, c.elements)
		}
	}
}

// A change of policy must not write the members of a new group as single elements, not even for a moment.
func TestNewGroupTakesNoElements(t *testing.T) {
	compile := func(permissions []policy.Entry, peers int) *Ruleset {
		return Compile(Spec{Mode: policy.Enforce, Sides: ingress(permit(permissions, crowd(peers)...)...)})
	}
	for name, active := range map[string]*Ruleset{"no group": compile(webAndDNS, 1), "another group": compile(webAndDNS, minGroupSize)} {
		for i, step := range stepsTo(active, compile(portRanges, minGroupSize)) {
			if n := len(step.Tables[0].Set("ingress4_nets").Elements()); n > 0 {
				t.Errorf("%s: step %d has %d intervals", name, i, n)
			}
		}
	}
}

// groupLab has a client and a server with continuous traffic, and a stranger whose datagrams must never arrive.
type groupLab struct {
	client, server *testWorkload
	streams        []*stream
	intrusions     func() int
}

func newGroupLab(t *testing.T, guarded bool, first func(*groupLab)) *groupLab {
	node := newTestNode(t)
	l := &groupLab{client: node.workload(t), server: node.workload(t)}
	stranger := node.workload(t)
	if !guarded {
		l.client.unguarded()
		l.server.unguarded()
	}
	l.server.serve(t, 80, 53)
	first(l)
	l.streams = startStreams(t, l.client, l.server)
	// This chain follows the rules, so it counts only what they let in.
	kerneltest.In(t, l.server.path, "nft", fmt.Sprintf(`add table inet observer { chain input { type filter hook input priority 100;
		ip saddr %s udp dport 53 counter; ip6 saddr %s udp dport 53 counter; }; }`, stranger.v4, stranger.v6))
	l.intrusions = func() int {
		return 2 - strings.Count(kerneltest.In(t, l.server.path, "nft", "list", "table", "inet", "observer"), "packets 0 ")
	}
	for _, v6 := range []bool{false, true} {
		c, err := stranger.dial("udp", netip.AddrPortFrom(l.server.addr(v6), 53), kerneltest.Patience(true))
		if err != nil {
			t.Fatal(err)
		}
		var sender sync.WaitGroup
		sender.Go(func() {
			for t.Context().Err() == nil {
				_, _ = c.Write([]byte("denied"))
				time.Sleep(500 * time.Microsecond)
			}
		})
		t.Cleanup(func() { sender.Wait(); c.Close() })
	}
	return l
}

// sidesAmong allows this workload and n others in each family, in both directions.
func (w *testWorkload) sidesAmong(n int, permissions []policy.Entry) policy.Sides {
	entries := permit(permissions, append(crowd(n), w.v4, w.v6)...)
	return both(egress(entries...), ingress(entries...))
}

func (l *groupLab) check(t *testing.T, step string, groups int) {
	t.Helper()
	for _, s := range l.streams {
		if s.broken() {
			t.Fatalf("%s: %s: %v", step, s.name, s.err)
		}
		s.wait(t, 4)
	}
	for _, w := range []*testWorkload{l.client, l.server} {
		if err := w.ns.Check(); err != nil {
			t.Fatalf("%s: %v", step, err)
		}
		if got := len(groupsIn(w.ns.have.Tables...)); got != groups {
			t.Fatalf("%s: %d groups, want %d", step, got, groups)
		}
	}
	if l.intrusions() != 0 {
		t.Fatalf("%s: a denied datagram arrived", step)
	}
}

// TestUpgradeToGroups takes over rules that have an element for each address and port, as earlier releases wrote
// them, and returns to such rules.
func TestUpgradeToGroups(t *testing.T) {
	t.Parallel()
	for _, guarded := range []bool{true, false} {
		t.Run(fmt.Sprintf("guarded=%v", guarded), func(t *testing.T) {
			restart := func(l *groupLab, compile func(Spec) *Ruleset) {
				for w, peer := range map[*testWorkload]*testWorkload{l.client: l.server, l.server: l.client} {
					sides, running := peer.sidesAmong(minGroupSize, webAndDNS), w.ns != nil
					if running {
						w.close(t)
					}
					if active := w.open(t).ActiveSides(policy.Enforce); running && !active.Equal(sides) {
						t.Fatalf("%d ingress entries were read back, want %d", active.Ingress.Entries.Len(), sides.Ingress.Entries.Len())
					}
					if _, err := w.ns.Apply(compile(w.spec(policy.Enforce, sides))); err != nil {
						t.Fatal(err)
					}
				}
			}
			l := newGroupLab(t, guarded, func(l *groupLab) { restart(l, compileGrouped) })
			for range 2 {
				l.check(t, "pairs", 0)
				restart(l, Compile)
				l.check(t, "groups", 2)
				restart(l, compileGrouped)
			}
		})
	}
}

// TestRegroupingLosesNothing changes policy so that a connected peer enters groups, leaves them and moves between them.
func TestRegroupingLosesNothing(t *testing.T) {
	t.Parallel()
	blocks := []policy.Entry{testEntry("10.77.0.2/31", 0, 0, 0), testEntry("fd77::2/127", 0, 0, 0)} // without the stranger
	steps := []struct {
		name        string
		others      int
		permissions []policy.Entry // nil: blocks
		groups      int
	}{
		{"ports", minGroupSize, webAndDNS, 2}, {"other ports", minGroupSize, withHTTPS, 2}, {"too few", minGroupSize - 2, withHTTPS, 0},
		{"enough", minGroupSize, withHTTPS, 2}, {"every port", minGroupSize, allPorts, 2}, {"ranges", minGroupSize, portRanges, 2},
		{"too few ranges", minGroupSize - 2, portRanges, 0}, {"ranges and ICMP", minGroupSize, withPing, 2}, {"ports again", minGroupSize, webAndDNS, 2},
		{"blocks", 0, nil, 0}, {"ports after blocks", minGroupSize, webAndDNS, 2},
	}
	for _, guarded := range []bool{true, false} {
		t.Run(fmt.Sprintf("guarded=%v", guarded), func(t *testing.T) {
			apply := func(l *groupLab, i int) {
				for w, peer := range map[*testWorkload]*testWorkload{l.client: l.server, l.server: l.client} {
					sides := peer.sidesAmong(steps[i].others, steps[i].permissions)
					if steps[i].permissions == nil {
						sides = both(egress(blocks...), ingress(blocks...))
					}
					w.apply(t, policy.Enforce, sides)
				}
			}
			l := newGroupLab(t, guarded, func(l *groupLab) { apply(l, 0) })
			for i, step := range steps {
				apply(l, i)
				l.check(t, step.name, step.groups)
			}
		})
	}
}

// TestGroupMemberIsRevoked checks that a peer that leaves a group loses its connections, and that nft prints the
// rules as we do.
func TestGroupMemberIsRevoked(t *testing.T) {
	t.Parallel()
	for name, permissions := range map[string][]policy.Entry{"ports": webAndDNS, "every port": allPorts, "ranges": withPing} {
		t.Run(name, func(t *testing.T) {
			node := newTestNode(t)
			client, server := node.workload(t), node.workload(t)
			server.talk(t, 80)
			server.serve(t, 8080, 53)
			sides := client.sidesAmong(minGroupSize, permissions)
			server.apply(t, policy.Enforce, sides)
			for i, table := range server.ns.have.Tables {
				listed := kerneltest.In(t, []string{server.path, node.path}[i], "nft", "-s", "list", "table", table.Family.String(), table.Name)
				if diff := cmp.Diff(groupLines(table.String()), groupLines(listed)); diff != "" {
					t.Errorf("table %s (- ours, + nft):\n%s", table.Name, diff)
				}
			}
			want := name == "every port"
			if got := client.talks("tcp", netip.AddrPortFrom(server.v4, 8080), kerneltest.Patience(want)); got != want {
				t.Errorf("another port is open: %v", got)
			}
			for _, v6 := range []bool{false, true} {
				if want := name != "ports"; client.pings(server.addr(v6), kerneltest.Patience(want)) != want {
					t.Errorf("%s: ping is answered: %v", familyName(v6), !want)
				}
			}
			connection, dns := client.listen(t, netip.AddrPortFrom(server.v4, 80)), netip.AddrPortFrom(server.v4, 53)
			if connection.more(t); !client.talks("udp", dns, kerneltest.Patience(true)) {
				t.Fatal("a member's datagram is not answered")
			}
			sides.Ingress.Entries, sides.Egress.Entries = sides.Ingress.Entries.With(client.v4), sides.Egress.Entries.With(client.v4)
			if n := server.apply(t, policy.Enforce, sides); n != 2 {
				t.Errorf("%d changes, want one in the namespace and one in the guard", n)
			}
			select {
			case <-connection.err:
			case <-time.After(kerneltest.Patience(true)):
				t.Error("the connection of a former member continues")
			}
			if client.talks("udp", dns, kerneltest.Patience(false)) {
				t.Error("a former member's datagram is answered")
			}
		})
	}
}

// groupLines returns the sorted lines of a ruleset that look up a group.
func groupLines(text string) []string {
	lines := slices.DeleteFunc(strings.Split(text, "\n"), func(line string) bool { return !strings.Contains(line, "@"+groupPrefix) })
	slices.Sort(lines)
	return lines
}
