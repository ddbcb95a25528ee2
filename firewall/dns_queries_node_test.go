package firewall

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/queryfilter"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/dnstest"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kerneltest"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// neighbour returns another workload with the same node and resolver.
func (l *queryLab) neighbour(t testing.TB) *queryLab {
	return &queryLab{testWorkload: l.node.workload(t), resolver: l.resolver, servers: l.servers}
}

func (l *queryLab) join(g *Guards) {
	l.ns = testOpen(l.t, Config{NetNS: l.path, Node: l.node.path, Interfaces: []Interface{l.ifc}, Guards: g})
}

// useNeighbours shares the node's filter with workloads that may look up other names.
func (l *queryLab) useNeighbours(t *testing.T) {
	g := l.node.guards(t)
	for _, patterns := range [][]string{{"*"}, append(slices.Clone(testPatterns), "other.example", "api.example.com.com")} {
		other := l.neighbour(t)
		other.aliases = []string{"other.example", "edge-7.provider.example.com"}
		other.join(g)
		other.restrict(t, policy.Enforce, patterns...)
	}
	l.join(g)
}

// sharingLab has two workloads, each with a listed name and an alias of its own.
type sharingLab struct {
	guards *Guards
	pods   [2]*queryLab
}

func newSharingLab(t *testing.T, detour Detour) *sharingLab {
	if detour != NoDetour {
		kernelWithout(t, "persist,egress")
	}
	s := &sharingLab{}
	s.pods[0] = newQueryLab(t)
	s.pods[1] = s.pods[0].neighbour(t)
	for i, l := range s.pods {
		l.aliases = []string{fmt.Sprintf("alias%d.example", i)}
		if detour != NoDetour {
			l.useHooks(t, detour)
		}
	}
	s.start(t)
	s.restrict(t, 0)
	s.restrict(t, 1)
	return s
}

// start opens the workloads as a daemon does.
func (s *sharingLab) start(t *testing.T) {
	s.guards = s.pods[0].node.guards(t)
	for _, l := range s.pods {
		l.join(s.guards)
	}
}

func (s *sharingLab) stop(t *testing.T) {
	if err := s.guards.Close(); err != nil {
		t.Fatal(err)
	}
	for _, l := range s.pods {
		l.close(t)
	}
}

func (s *sharingLab) restrict(t *testing.T, pod int) int {
	t.Helper()
	return s.pods[pod].restrict(t, policy.Enforce, "*.cluster.local", "both.example", fmt.Sprintf("name%d.example", pod))
}

// verdicts returns whether a workload may look up some names.
func (s *sharingLab) verdicts(pod int) map[string]bool {
	return map[string]bool{
		"db.cluster.local": true, "both.example": true, "neither.example": false,
		"name0.example": pod == 0, "alias0.example": pod == 0,
		"name1.example": pod == 1, "alias1.example": pod == 1,
	}
}

func (s *sharingLab) expectFiltered(t *testing.T, pods ...int) {
	t.Helper()
	for _, pod := range pods {
		l := s.pods[pod]
		for name, want := range s.verdicts(pod) {
			for _, network := range []string{"udp", "tcp"} {
				l.expect(t, dnstest.Dial(t, l.path, network, l.servers[0]), want, dnstest.Query(name, false))
			}
		}
	}
}

func (s *sharingLab) nft(t *testing.T, command string) string {
	t.Helper()
	return kerneltest.In(t, s.pods[0].node.path, "nft", command)
}

var sharedTable = regexp.MustCompile(`\w+ ` + ruleset.SharedQueryPrefix + `\w+`)

// expectTables returns the family and name of each shared table.
func (s *sharingLab) expectTables(t *testing.T, want int) []string {
	t.Helper()
	tables := sharedTable.FindAllString(s.nft(t, "list tables"), -1)
	if len(tables) != want {
		t.Fatalf("got the shared tables %q, want %d", tables, want)
	}
	return tables
}

func (s *sharingLab) expectIntact(t *testing.T, pods ...int) {
	t.Helper()
	for _, pod := range pods {
		if err := s.pods[pod].ns.Check(); err != nil {
			t.Fatal(err)
		}
	}
}

// underTraffic runs f while a workload looks up all names, and checks each verdict.
func (s *sharingLab) underTraffic(t *testing.T, pod int, f func()) {
	c := dnstest.Dial(t, s.pods[pod].path, "udp", s.pods[pod].servers[0])
	ctx, cancel := context.WithCancel(t.Context())
	var traffic sync.WaitGroup
	defer traffic.Wait()
	defer cancel()
	traffic.Go(func() {
		if err := dnstest.AskUntil(ctx, c, s.verdicts(pod)); err != nil {
			t.Error(err)
		}
	})
	f()
}

func TestSharedQueryFilterKeepsListsApart(t *testing.T) {
	s := newSharingLab(t, NoDetour)
	s.expectTables(t, 1)
	s.expectFiltered(t, 0, 1)
	s.expectIntact(t, 0, 1)

	// Each further query of a segment begins in the sender's list too.
	overUDP, _ := longestQueries(t)
	for pod, l := range s.pods {
		for _, size := range []int{60, min(600, overUDP/2)} {
			first := padded("both.example", size)
			own, other := fmt.Sprintf("name%d.example", pod), fmt.Sprintf("name%d.example", 1-pod)
			l.expect(t, dnstest.Dial(t, l.path, "tcp", l.servers[0]), true, first, dnstest.Query(own, false))
			_, err := dnstest.Ask(dnstest.Dial(t, l.path, "tcp", l.servers[0]), first, dnstest.Query(other, false))
			if !errors.Is(err, unix.ECONNRESET) {
				t.Errorf("pod %d, %s after %d bytes: got error %v, want a reset", pod, other, size, err)
			}
		}
	}

	// So do the modes.
	l := s.pods[0]
	l.restrict(t, policy.AlertMode, "both.example")
	l.expect(t, dnstest.Dial(t, l.path, "udp", l.servers[0]), true, dnstest.Query("neither.example", false))
	s.expectFiltered(t, 1)
}

func TestSharedQueryFilterRemovesWorkloads(t *testing.T) {
	for name, detour := range map[string]Detour{"netdev": NoDetour, "bridge": ToBridge} {
		t.Run(name, func(t *testing.T) {
			s := newSharingLab(t, detour)
			table := s.expectTables(t, 1)[0]
			edges := func() int { return strings.Count(s.nft(t, "list map "+table+" edges"), " : ") }
			withBoth := edges()

			s.underTraffic(t, 1, func() {
				if err := s.pods[0].ns.Remove(); err != nil {
					t.Fatal(err)
				}
				wait.Until(t, "the states of the first list are freed", func() (any, bool) {
					_, err := s.guards.Sweep(nil)
					return []any{edges(), err}, err == nil && edges() < withBoth
				})
			})
			if rules := s.nft(t, "list ruleset"); strings.Contains(rules, s.pods[0].ifc.Host) {
				t.Errorf("got rules for %s after its removal, want none", s.pods[0].ifc.Host)
			}
			s.expectFiltered(t, 1)
			s.expectIntact(t, 1)

			if err := s.pods[1].ns.Remove(); err != nil {
				t.Fatal(err)
			}
			if got := s.nft(t, "list tables"); strings.Contains(got, GuardPrefix) {
				t.Errorf("got %q after the last workload, want no table", got)
			}
			s.pods[0].join(s.guards)
			s.restrict(t, 0)
			s.expectFiltered(t, 0)
		})
	}
}

// Other programs can change the table only on kernels without persistent owners.
func TestSharedQueryFilterIsRepaired(t *testing.T) {
	kernelWithout(t, "persist")
	s := newSharingLab(t, NoDetour)
	for _, c := range []struct {
		command string
		damaged []int
	}{
		{"delete table %s", []int{0, 1}},
		{"flush map %s edges", []int{0, 1}},
		{"flush map %s starts", []int{0, 1}},
		{"flush chain %s read", []int{0, 1}},
		{"add table %s { flags dormant; }", []int{0, 1}},
		{"delete chain %s sent/" + s.pods[0].ifc.Host, []int{0}},
		{"insert rule %s decide/" + s.pods[0].ifc.Host + " accept", []int{0}},
	} {
		s.nft(t, fmt.Sprintf(c.command, s.expectTables(t, 1)[0]))
		for _, pod := range c.damaged {
			var drift *Drift
			if err := s.pods[pod].ns.Check(); !errors.As(err, &drift) {
				t.Fatalf("%s: got %v for pod %d, want a drift", c.command, err, pod)
			}
			s.restrict(t, pod)
		}
		s.expectIntact(t, 0, 1)
		s.expectFiltered(t, 0, 1)
	}

	// A deletion is noticed without a check, and does not fail a workload that starts before that.
	s.nft(t, "delete table "+s.expectTables(t, 1)[0])
	if hosts, err := s.guards.Deleted(); len(hosts) != 2 || err != nil {
		t.Errorf("got the interfaces %q, error %v; want both", hosts, err)
	}
	late := s.pods[0].neighbour(t)
	late.join(s.guards)
	late.restrict(t, policy.Enforce, "late.example")
	late.expect(t, dnstest.Dial(t, late.path, "udp", late.servers[0]), false, dnstest.Query("both.example", false))
	for pod, l := range s.pods {
		if l.ns.Sweep() == nil {
			t.Errorf("pod %d: got no drift from a sweep, want one", pod)
		}
		s.restrict(t, pod)
	}
	s.expectFiltered(t, 0, 1)
	if hosts, err := s.guards.Deleted(); len(hosts) > 0 || err != nil {
		t.Errorf("after the repair: got the interfaces %q, error %v; want none", hosts, err)
	}
}

func TestSharedQueryFilterOutlastsTheDaemon(t *testing.T) {
	s := newSharingLab(t, NoDetour)
	s.stop(t)
	s.expectFiltered(t, 0, 1)

	s.underTraffic(t, 1, func() {
		for range 3 {
			s.start(t)
			s.restrict(t, 0)
			s.expectTables(t, 2)
			s.restrict(t, 1)
			s.expectTables(t, 1)
			s.stop(t)
		}
	})

	// One workload has ended meanwhile, and the other has lost its policy.
	s.guards = s.pods[0].node.guards(t)
	l := s.pods[1]
	l.join(s.guards)
	if removed, err := s.guards.Sweep(nil); !slices.Equal(removed, []string{s.pods[0].ifc.Host}) || err != nil {
		t.Errorf("got %q removed, error %v; want %s", removed, err, s.pods[0].ifc.Host)
	}
	s.expectFiltered(t, 1)
	l.restrict(t, policy.Enforce)
	l.expect(t, dnstest.Dial(t, l.path, "udp", l.servers[0]), true, dnstest.Query("neither.example", false))
	s.expectTables(t, 0)
}

// A pod of a StatefulSet gets the interface name of its predecessor, which may have ended without a DEL.
func TestSharedQueryFilterWithReusedInterfaceName(t *testing.T) {
	s := newSharingLab(t, NoDetour)
	old, node := s.pods[0], filepath.Base(s.pods[0].node.path)
	if err := old.ns.Close(); err != nil {
		t.Fatal(err)
	}
	kerneltest.Run(t, "ip", "-n", node, "link", "delete", old.ifc.Host)
	s.expectIntact(t, 1)

	l := old.neighbour(t)
	kerneltest.Run(t, "ip", "-n", node, "link", "set", l.ifc.Host, "down")
	kerneltest.Run(t, "ip", "-n", node, "link", "set", l.ifc.Host, "name", old.ifc.Host, "up")
	l.ifc.Host = old.ifc.Host
	l.join(s.guards)
	l.restrict(t, policy.Enforce, "new.example")
	for name, want := range map[string]bool{"new.example": true, "name0.example": false, "alias0.example": false} {
		l.expect(t, dnstest.Dial(t, l.path, "udp", l.servers[0]), want, dnstest.Query(name, false))
	}
	s.expectFiltered(t, 1)
	s.expectIntact(t, 1)
}

func TestSharedQueryFilterHoldsBackNoRules(t *testing.T) {
	s := newSharingLab(t, NoDetour)
	l := s.pods[0].neighbour(t)
	l.join(s.guards)
	spec := l.spec(policy.Enforce, both(egress(), ingress()))
	var err error
	if spec.Queries, err = NewQueryFilter([]string{"new.example"}, false); err != nil {
		t.Fatal(err)
	}

	failures := 1 // the filter is written first
	s.guards.querySock.CommitThrough(s.guards.sock, func(b *nft.Batch) error {
		if failures--; failures >= 0 {
			return unix.ENOMEM
		}
		return s.guards.commit(b)
	})
	if _, err := l.ns.Apply(Compile(spec)); !errors.Is(err, queryfilter.ErrNotApplied) {
		t.Fatalf("got %v, want %v", err, queryfilter.ErrNotApplied)
	}
	if err := l.ns.Check(); err != nil || l.pings(testGateways[0], kerneltest.Patience(false)) {
		t.Errorf("got error %v or an answered ping, want the other rules active", err)
	}
	s.expectIntact(t, 0, 1)

	l.restrict(t, policy.Enforce, "new.example")
	for name, want := range map[string]bool{"new.example": true, "name0.example": false} {
		l.expect(t, dnstest.Dial(t, l.path, "udp", l.servers[0]), want, dnstest.Query(name, false))
	}
	s.expectTables(t, 1)
}
