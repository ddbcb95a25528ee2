//go:build !race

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

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/sample"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kerneltest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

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
	// This chain runs after Bulkhead's, so it counts only accepted packets.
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
	entries := sample.Permit(permissions, append(sample.Crowd(n), w.v4, w.v6)...)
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
		if got := len(ruleset.GroupsIn(w.ns.have.Tables...)); got != groups {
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
					sides, running := peer.sidesAmong(ruleset.MinGroupSize, sample.WebAndDNS), w.ns != nil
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
			l := newGroupLab(t, guarded, func(l *groupLab) { restart(l, ruleset.CompileGrouped) })
			for range 2 {
				l.check(t, "pairs", 0)
				restart(l, Compile)
				l.check(t, "groups", 2)
				restart(l, ruleset.CompileGrouped)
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
		{"ports", ruleset.MinGroupSize, sample.WebAndDNS, 2}, {"other ports", ruleset.MinGroupSize, sample.WithHTTPS, 2}, {"too few", ruleset.MinGroupSize - 2, sample.WithHTTPS, 0},
		{"enough", ruleset.MinGroupSize, sample.WithHTTPS, 2}, {"every port", ruleset.MinGroupSize, sample.AllPorts, 2}, {"ranges", ruleset.MinGroupSize, sample.PortRanges, 2},
		{"too few ranges", ruleset.MinGroupSize - 2, sample.PortRanges, 0}, {"ranges and ICMP", ruleset.MinGroupSize, sample.WithPing, 2}, {"ports again", ruleset.MinGroupSize, sample.WebAndDNS, 2},
		{"blocks", 0, nil, 0}, {"ports after blocks", ruleset.MinGroupSize, sample.WebAndDNS, 2},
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
	for name, permissions := range map[string][]policy.Entry{"ports": sample.WebAndDNS, "every port": sample.AllPorts, "ranges": sample.WithPing} {
		t.Run(name, func(t *testing.T) {
			node := newTestNode(t)
			client, server := node.workload(t), node.workload(t)
			server.talk(t, 80)
			server.serve(t, 8080, 53)
			sides := client.sidesAmong(ruleset.MinGroupSize, permissions)
			server.apply(t, policy.Enforce, sides)
			for i, table := range server.ns.have.Tables {
				listed := kerneltest.In(t, []string{server.path, node.path}[i], "nft", "-s", "list", "table", table.Family.String(), table.Name)
				if diff := cmp.Diff(groupLines(kerneltest.Respell(t, table.String())), groupLines(listed)); diff != "" {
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
	lines := slices.DeleteFunc(strings.Split(text, "\n"), func(line string) bool { return !strings.Contains(line, "@"+ruleset.GroupPrefix) })
	slices.Sort(lines)
	return lines
}
