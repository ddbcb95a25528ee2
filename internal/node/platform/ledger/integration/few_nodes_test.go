package ledger_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// TestTextReturns verifies that a policy or shadow that returns after another version does not get its earlier counts.
func TestTextReturns(t *testing.T) {
	p := newPool(t)
	p.add("").call("report")
	m := p.add("")
	p.pass(time.Minute)
	p.kill()

	m.apply(false, "web", "report")
	m.apply(true, "old")
	p.pass(time.Hour)
	returned := p.now
	m.apply(false, "web", "report", "old")
	m.apply(true, "web")
	p.pass(time.Minute)
	m = p.add("")
	p.kill()

	counts, err := m.Shadows.Collect(t.Context(), api.AllNodes)
	p.must(err)
	if s, stats := counts.Shadow(shadow), counts.RuleStats(active.Key); s.Denied > 0 || !s.Since.Equal(returned) || !stats.Since.Equal(returned) {
		t.Errorf("shadow %+v, rules %+v; want both to begin at %v", s, stats, returned)
	}
}

// TestReimagedNode verifies that an alert is listed once while its node runs, and again when that returns without its disk.
func TestReimagedNode(t *testing.T) {
	p := newPool(t)
	m := p.add("a")
	p.add("b")
	m.raise("shop/web")
	p.pass(time.Second)
	if a := m.alertOf("shop/web"); a.Count != 1 {
		t.Errorf("count %d, want 1", a.Count)
	}

	p.kill()
	p.now = p.now.Add(time.Minute)
	m = p.add("a")
	p.pass(time.Second)
	if a := m.alertOf("shop/web"); a.Count != 1 || !a.Details.Acked.IsZero() {
		t.Errorf("after reimaging: %+v", a)
	}
}

// TestAlertsArriveWhileNodesWork exchanges updates while each node stores its ledger and raises alerts.
func TestAlertsArriveWhileNodesWork(t *testing.T) {
	p := newPool(t)
	p.add("a")
	p.add("b")
	ctx, stop := context.WithCancel(t.Context())
	var storing, working sync.WaitGroup
	defer storing.Wait()
	defer stop()

	const alerts = 10
	service := func(m *member, i int) string { return fmt.Sprintf("shop/%s-%d", m.name, i) }
	for _, m := range p.nodes {
		storing.Go(func() { m.Ledger.Run(ctx) })
		working.Go(func() {
			for i := range alerts {
				m.raise(service(m, i))
				m.call("web")
				m.sendNews()
			}
		})
	}
	working.Wait()
	p.pass(0)

	killed, survivor := p.nodes[0], p.nodes[1]
	stop()
	storing.Wait()
	p.kill()
	p.add("c")
	p.pass(time.Second)
	for i := range alerts {
		if a := survivor.alertOf(service(killed, i)); a.Count != 1 {
			t.Errorf("%s: count %d, want 1", a.Client.Service, a.Count)
		}
	}
}
