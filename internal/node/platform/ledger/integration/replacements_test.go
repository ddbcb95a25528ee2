//go:build !race

package ledger_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
)

// size returns the bytes of a node's ledger, as a new node receives it.
func (m *member) size() int {
	response, err := m.Hub.Handlers()["ledger"](m.pool.t.Context(), "new", []byte("{}"))
	m.pool.must(err)
	return len(response)
}

// TestReplacements kills 200 nodes one after another. The last decides as the first would have, and neither the ledger,
// its traffic nor the memory grows.
func TestReplacements(t *testing.T) {
	p := newPool(t)
	began := p.now
	first := p.add("", "weekly.example")
	p.add("")
	p.pass(time.Minute)
	first.call("report")
	lastReport := p.now
	for _, service := range []string{"shop/open", "shop/acked", "shop/muted"} {
		first.raise(service)
	}
	first.Alerts.List.Ack(first.alertOf("shop/acked").ID)
	first.Alerts.List.Mute(first.alertOf("shop/muted").ID, p.now.AddDate(1, 0, 0))
	first.do(api.ApplyRequest{Do: api.DoPromote, Names: []api.PolicyName{{Namespace: "shop", Name: "db"}}, After: 5})
	p.pass(2 * time.Second)

	const replacements = 200
	var m *member
	var sizes, traffic, memory []int
	for i := range replacements {
		if i%10 == 0 {
			m = p.add("", "daily.example")
		} else {
			m = p.add("")
		}
		p.kill()
		p.pass(30 * time.Minute)
		m.call("web")
		if sent := m.raise("shop/acked"); len(sent) > 0 {
			t.Fatalf("replacement %d sends an acknowledged alert again: %+v", i, sent)
		}
		p.pass(2 * time.Second)
		if i%50 == 49 {
			sizes, traffic, p.bytes = append(sizes, m.size()), append(traffic, p.bytes), 0
			memory = append(memory, nodetest.LiveBytes())
		}
	}
	if slices.Max(sizes) > sizes[0]*21/20 || slices.Max(traffic) > traffic[0]*21/20 {
		t.Errorf("for each 50 replacements: a ledger of %v bytes, and %v bytes of updates; want no growth", sizes, traffic)
	}
	if slices.Max(memory) > memory[0]*21/20 {
		t.Errorf("after each 50 replacements: %v bytes of memory; want no growth", memory)
	}

	counts, err := m.Shadows.Collect(t.Context(), api.AllNodes)
	p.must(err)
	s := counts.Shadow(shadow)
	if s.Passed != replacements || s.Denied != 1 || !s.Since.Equal(began) || !strings.Contains(fmt.Sprint(s.Missing), "it would deny shop/report") {
		t.Errorf("shadow: %+v; want all connections since %v, and the denial as an obstacle", s, began)
	}
	own, err := p.nodes[0].Shadows.Collect(t.Context(), p.nodes[0].name)
	p.must(err)
	if s := own.Shadow(shadow); s.After != 5 || s.Denied != 0 {
		t.Errorf("the oldest node alone: %+v; want it to have taken over the promotion, and only its own counts", s)
	}
	stats := counts.RuleStats(active.Key)
	if report := stats.Rules[1].Last; !stats.Since.Equal(began) || report == nil || !report.Equal(lastReport) || stats.Rules[2].Last != nil {
		t.Errorf("rules: %+v; want them counted since %v, with one use by report and none by old", stats, began)
	}

	names, err := m.Query.Lookups(t.Context())
	p.must(err)
	if web := names.Services[len(names.Services)-1]; !slices.Equal(web.Names, []string{"daily.example", "weekly.example"}) {
		t.Errorf("lookups: %+v", web)
	}
	open, acked, muted := m.alertOf("shop/open"), m.alertOf("shop/acked"), m.alertOf("shop/muted")
	if open.Count != 1 || !open.Details.Acked.IsZero() || acked.Details.Acked.IsZero() || muted.Details.Muted.IsZero() {
		t.Errorf("alerts: open %+v, acknowledged %+v, muted %+v", open.Details, acked.Details, muted.Details)
	}
	if sent := m.raise("shop/muted"); len(sent) > 0 {
		t.Errorf("a muted alert is sent: %+v", sent)
	}

	m.Alerts.List.Ack(open.ID)
	p.pass(time.Second)
	if a := p.nodes[0].alertOf("shop/open"); a.Details.Acked.IsZero() {
		t.Error("the acknowledgement of an inherited alert has not reached the other node")
	}
}
