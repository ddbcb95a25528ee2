//go:build !race

package integration

import (
	"net/netip"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
)

// footprint counts what a member keeps and does because of other nodes.
type footprint struct {
	members, pins, states, entries, records int // of gossip
	tracked, workloads, nodes               int
	goroutines                              int // of all members
	retries                                 int // calls to addresses without a machine, in one minute
}

// footprint waits until the cluster is at rest, and measures its first node. names lists all nodes so far.
func (p *pool) footprint(names map[string]bool) footprint {
	time.Sleep(2 * time.Minute)
	p.network.takeUnanswered()
	m := p.stable[0]
	f := footprint{goroutines: 1 << 30}
	for range 60 { // the minimum omits the goroutines of requests in progress
		time.Sleep(time.Second)
		synctest.Wait()
		f.goroutines = min(f.goroutines, runtime.NumGoroutine())
	}
	f.retries = p.network.takeUnanswered()

	state := m.Cluster.State
	f.members, f.records, f.tracked = len(m.Cluster.Members()), len(state.List(gossip.ClassForget)), m.Cluster.Tracked()
	for name := range names {
		if state.KeyOf(name) != nil {
			f.pins++
		}
	}
	for _, h := range state.Heads() {
		f.states++
		f.entries += int(h.Count)
	}
	f.workloads = m.Index.Count(identity.SourceKube) + m.Index.Count(identity.SourceGossip)
	f.nodes = len(m.Index.View().AddrsByNode())
	return f
}

// liveBytes returns the memory of all members, without their limited records of the recent past.
func (p *pool) liveBytes() int {
	time.Sleep(15 * time.Second) // the deadlines of connections
	for _, m := range p.running {
		// An index keeps a fixed number of its latest changes and of former owners of addresses. Others displace them.
		filler := identity.Workload{ID: "filler", Namespace: "shop", Name: "filler", Addrs: []netip.Addr{netip.MustParseAddr("203.0.113.1")}, Source: identity.SourceCNI}
		for range 1100 {
			m.Index.Upsert(filler)
			m.Index.View()
			m.Index.Withdraw(filler.ID, filler.Source)
		}
		m.Index.Trim(time.Now().AddDate(0, 0, 1))
	}
	synctest.Wait()
	return nodetest.LiveBytes()
}

func TestStateStaysFlat(t *testing.T) {
	simulate(t, func(p *pool) {
		worker := p.join(p.next())
		names := map[string]bool{worker.name: true}
		before := p.footprint(names)

		mostMembers := 0
		var memory, traffic []int // after and during each round
		round := 7 * len(replacements)
		for i := range 200 {
			worker = p.replace(worker, i)
			names[worker.name] = true
			mostMembers = max(mostMembers, len(p.stable[0].Cluster.Members()))
			if i%round == round-1 {
				memory, traffic = append(memory, p.liveBytes()), append(traffic, int(p.network.sent.Swap(0)))
			}
		}

		// Memory reaches its plateau near the end of the first round, so the second is the baseline.
		const noise = 128 << 10 // the capacity of slices and maps varies
		if slices.Max(memory) > memory[1]+noise || slices.Max(traffic) > traffic[0]*11/10 {
			t.Error("memory or gossip grows with the replacements")
		}
		t.Logf("for each %d replacements: %v bytes of memory, and %v bytes of gossip", round, memory, traffic)

		if after := p.footprint(names); after != before || after.retries > 0 {
			t.Errorf("after 200 replacements:\n got %+v\nwant %+v, without retries", after, before)
		}
		if limit := 15; mostMembers > limit { // the live ones, and those that were removed in the last minute
			t.Errorf("got up to %d members during the replacements, want at most %d", mostMembers, limit)
		}
		p.expectNoAlerts("at the end")
	})
}
