package history

import (
	"encoding/json"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

func TestFilterOfCalls(t *testing.T) {
	at := time.Unix(1000, 0)
	call := api.Flow{
		Time: at, Last: at.Add(time.Minute), Client: "shop/web", ClientIP: "2001:db8::1", Server: "data/pg", ServerIP: "2001:db8::2",
		Backend: "data/db", Protocol: "TCP", Port: 80, BackendPort: 8080, Verdict: "deny", Policies: "shop/web,lockdown",
	}
	line, _ := json.Marshal(call)
	for q, want := range map[api.RecordQuery]bool{
		{Since: call.Last}: true, {Since: call.Last.Add(time.Second)}: false, {Until: at.Add(-time.Second)}: false,
		{Service: "data/db"}: true, {Service: "shop/we"}: false, {Namespace: "data"}: true, {Namespace: "dat"}: false,
		{Address: "2001:DB8:0::1"}: true, {Address: "2001:db8::/64"}: true, {Address: "192.0.2.0/24"}: false,
		{Port: 80}: true, {Port: 8080}: true, {Port: 8}: false, {Port: 80, Protocol: "UDP"}: false,
		{Policy: "web"}: true, {Policy: "lockdown"}: true, {Policy: "data/web"}: false, {Verdict: "allow"}: false,
	} {
		q.Kind = api.RecordCalls
		f, err := NewFilter(q, nil)
		if err != nil || f.Call(&call) != want || (want && !f.MayMatch(line)) {
			t.Errorf("%+v: want %v; error %v", q, want, err)
		}
	}
}

func TestRecentFlowsHaveTheSameFilter(t *testing.T) {
	call := api.Flow{Time: time.Unix(1000, 0), Client: "shop/web", Server: "data/pg", Backend: "data/db", Verdict: "deny"}
	for q, want := range map[api.FlowQuery]bool{
		{}: true, {Service: "data/db"}: true, {Service: "data/other"}: false, {Verdict: "deny"}: true, {Verdict: "allow"}: false,
	} {
		if got := FlowFilter(q, identity.NewIndex("node").View()).Call(&call); got != want {
			t.Errorf("%+v: got %t", q, got)
		}
	}
}

// TestPagesHaveEachRowOnce merges the pages of nodes with unordered rows, equal times and different limits.
func TestPagesHaveEachRowOnce(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	timeOf := func(row *int64) time.Time { return time.UnixMilli(*row) }
	for round := range 100 {
		nodes := make([][]int64, 3)
		for range 60 {
			i := random.IntN(len(nodes))
			nodes[i] = append(nodes[i], 1+random.Int64N(40))
		}

		var got []int64
		q := api.RecordQuery{Newest: round%2 == 0}
		newPage := func() *Page[int64] {
			q.Limit = 1 + random.IntN(9)
			return NewPage(q, timeOf)
		}
		for more := true; more; more = !q.Page.IsZero() {
			merged := newPage()
			for _, rows := range nodes {
				page := newPage()
				page.Merge(rows, time.UnixMilli(1+random.Int64N(40))) // as at a deadline
				merged.Merge(page.Rows())
			}
			var rows []int64
			if rows, q.Page = merged.Rows(); q.Newest {
				got = append(rows, got...)
			} else {
				got = append(got, rows...)
			}
		}
		if want := slices.Sorted(slices.Values(slices.Concat(nodes...))); !slices.Equal(got, want) {
			t.Fatalf("round %d: %v, want %v", round, got, want)
		}
	}
}

func TestMergeGapsDropsNone(t *testing.T) {
	var gaps []api.Gap
	for i := range int64(2 * MaxGaps) {
		gaps = append(gaps, api.Gap{Time: time.Unix(i*i, 0), Last: time.Unix(i*i+1, 0), Reason: api.GapDown})
	}
	merged := MergeGaps(slices.Clone(gaps))
	for _, g := range gaps {
		covers := func(m api.Gap) bool { return !m.Time.After(g.Time) && !m.Last.Before(g.Last) }
		if len(merged) > MaxGaps || !slices.ContainsFunc(merged, covers) {
			t.Fatalf("%d gaps; do they cover %v?", len(merged), g)
		}
	}
}
