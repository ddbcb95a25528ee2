package archive

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net/netip"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/testseed"
)

const day = 24 * time.Hour

var today = time.Date(2026, 3, 2, 8, 0, 0, 0, time.UTC)

func newArchive() *Archive { return New(identity.NewIndex("n"), func() time.Time { return today }) }

func edge(client string, age time.Duration) flow.Edge {
	end := func(namespace, name string) flow.End {
		return flow.End{Kind: identity.Pod, Service: identity.Service{Namespace: namespace, Name: name}}
	}
	return flow.Edge{Key: flow.Key{Client: end("jobs", client), Server: end("shop", "db"), Protocol: identity.TCP, Port: 5432},
		First: today.Add(-age), Last: today.Add(-age), AtClient: flow.Tally{Allowed: 1}}
}

func pull(t *testing.T, to, from *Archive) (requests int) {
	t.Helper()
	if err := to.Pull(from.Summary(), func(r []byte) ([]byte, error) { requests++; return from.Serve(r) }); err != nil {
		t.Fatal(err)
	}
	return requests
}

func TestCopiesConverge(t *testing.T) {
	r := rand.New(rand.NewPCG(testseed.Get(t), 1))
	nodes, want := []*Archive{newArchive(), newArchive(), newArchive()}, newArchive()
	for range 200 {
		e := edge(fmt.Sprint("job", r.IntN(40)), time.Duration(r.IntN(100))*day)
		e.AtServer.Allowed = r.Uint64N(1000)
		if r.IntN(5) == 0 {
			e.Decision = flow.Decision{At: e.Last}
		}
		want.Add([]flow.Edge{e})
		nodes[r.IntN(3)].Add([]flow.Edge{e})
		pull(t, nodes[r.IntN(3)], nodes[r.IntN(3)])
	}
	for i := range 6 {
		pull(t, nodes[(i+1)%3], nodes[i%3])
	}
	for i, n := range nodes {
		if n.sums != want.sums || pull(t, n, want) != 0 {
			t.Errorf("node %d differs from a node that received everything", i)
		}
	}
}

func TestSaveAndRestore(t *testing.T) {
	a, backup, gone := newArchive(), edge("backup", day), edge("gone", day)
	a.index.Hear(identity.Remembered{Namespace: "jobs", Name: "backup", Labels: identity.Labels{"app": "backup"}})
	a.Add([]flow.Edge{backup})
	a.Forget("jobs/gone")
	if err := a.Save(func(map[string][]byte) error { return io.ErrShortWrite }); err == nil {
		t.Fatal("the error is lost")
	}
	b := newArchive()
	if err := a.Save(b.Restore); err != nil {
		t.Fatal(err)
	}
	if r := b.index.Remembered(backup.Client.Service); b.sums != a.sums || r == nil || r.Labels["app"] != "backup" || !b.Obsolete(&gone) {
		t.Errorf("restored %v, labels %v, tombstones %v", b.Edges(), r, b.meta.Forgotten)
	}
}

func TestForget(t *testing.T) {
	for scope, left := range map[string]int{"jobs/backup": 1, "jobs": 0, "shop/db": 0, "job": 2} {
		a, down, edges := newArchive(), newArchive(), []flow.Edge{edge("backup", day), edge("report", day)}
		a.Add(edges)
		pull(t, down, a)
		a.Forget(scope)
		pull(t, a, down)
		pull(t, down, a)
		if again := edge("backup", -time.Second); a.size != left || down.size != left || a.Obsolete(&again) {
			t.Errorf("forget %s: %d and %d edges, want %d, and new use to count", scope, a.size, down.size, left)
		}
		a.Readmit(edges)
		a.Add(edges)
		if pull(t, down, a); down.size != 2 {
			t.Errorf("forget %s: %d edges after an import, want 2", scope, down.size)
		}
	}
}

func TestRetention(t *testing.T) {
	a, stale, yearly, decided := newArchive(), edge("stale", 900*day), edge("yearly", 380*day), edge("decided", 900*day)
	decided.Decision.At = decided.Last
	for hour := range hoursBeforeExpiry {
		if a.Obsolete(&stale) {
			t.Fatalf("expired %d hours after the upgrade", hour)
		}
		a.AddHour()
	}
	joined := newArchive()
	pull(t, joined, a)
	a.now = func() time.Time { return today.AddDate(10, 0, 0) }
	a.AddHour()
	for name, n := range map[string]*Archive{"a new node": joined, "after a clock jump": a} {
		if got := [3]bool{n.Obsolete(&stale), n.Obsolete(&yearly), n.Obsolete(&decided)}; got != [3]bool{true} {
			t.Errorf("%s: stale, yearly and decided are obsolete: %v", name, got)
		}
	}
}

func TestOneOffs(t *testing.T) {
	const keptRuns = 64
	recurring := edge("runner-7", 200*day)
	recurring.First = today.Add(-300 * day)
	edges := []flow.Edge{edge("yearly-report", 360*day), recurring, edge("runner-8", 300*day), edge("runner-9", 300*day), edge("runner-11", 300*day)}
	remembered := []*identity.Remembered{
		{Namespace: "jobs", Name: "runner-9", Labels: identity.Labels{"job-name": "runner-9-29000000"}},
		{Namespace: "jobs", Name: "runner-11", Labels: identity.Labels{"job-name": "runner-11-manual"}},
		{Namespace: "jobs", Name: "runner-10", Last: today.Add(-100 * day)},
	}
	for i := range keptRuns + 2 {
		edges = append(edges, edge(fmt.Sprintf("runner-a%d", i), time.Duration(i)*time.Hour))
	}
	ix := identity.NewIndex("n")
	ix.Upsert(identity.Workload{ID: "x", Namespace: "jobs", Name: "x", Service: edges[2].Client.Service, Source: identity.SourceCNI})
	if got := fmt.Sprint(OneOffs(edges, remembered, ix.View(), keptRuns)); got != "map[jobs/runner-10:true jobs/runner-a64:true jobs/runner-a65:true]" {
		t.Errorf("got %s, want the three oldest runs", got)
	}
}

func FuzzRecord(f *testing.F) {
	f.Add((&record{edge: edge("backup", day)}).encode())
	f.Fuzz(func(t *testing.T, raw []byte) {
		a := newArchive()
		if err := a.mergeEncoded(raw); (err == nil) != (a.size == 1) {
			t.Errorf("%d edges after error %v", a.size, err)
		}
		pull(t, newArchive(), a)
	})
}

func TestSuperseded(t *testing.T) {
	ix := identity.NewIndex("n")
	ix.SetNodes(map[string]identity.NodeInfo{"new": {Addrs: []netip.Addr{netip.MustParseAddr("192.0.2.1")}}})
	edges := []flow.Edge{edge("scraper", day), edge("scraper", 0), edge("yearly", day)}
	for i, node := range []string{"node:old", "node:new", "node:old"} {
		edges[i].Server = flow.End{Kind: identity.Network, Name: node}
	}
	for i := range edges {
		if got := Superseded(edges, ix.View())(&edges[i]); got != (i == 0) {
			t.Errorf("%s: superseded: %v", edges[i].Key, got)
		}
	}
}

func TestDetailsArriveAfterCounts(t *testing.T) {
	a, e := newArchive(), edge("backup", day)
	a.Add([]flow.Edge{e})
	e.Names.Items = []flow.Seen[flow.DNSName]{{What: "store.example.com"}}
	a.Add([]flow.Edge{e})
	if got := a.Edges()[0].Names.Items; len(got) != 1 {
		t.Errorf("names %v, want the one that was added later", got)
	}
}
