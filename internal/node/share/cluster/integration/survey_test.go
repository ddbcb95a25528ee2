package integration

import (
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/ledger"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// The pool runs no periodic review, so only the asking node can hold the call.
func TestSurveyHoldsUnreviewedCalls(t *testing.T) {
	simulate(t, func(p *pool) {
		asking, other := p.stable[0], p.stable[1]
		r := flow.Record{
			Time: time.Now(), Event: flow.NewConnection, Direction: policy.Egress, Verdict: policy.Allow, Count: 1, Waiver: flow.ByOneOff,
			Client: other.podAddr, Server: netip.MustParseAddr("203.0.113.1"), Protocol: identity.TCP, Port: 443,
		}
		client := identity.Peer{Kind: identity.Pod, Workload: other.Index.View().Owner(other.podAddr)}
		other.Observer.Graph.Observe(r, client, identity.Peer{Kind: identity.World, Addr: r.Server}, nil)

		if got := asking.Observer.Evidence(p.t.Context()).Edges; len(got) != 1 || !got[0].Waits() {
			t.Errorf("got %+v, want one call that waits for a review", got)
		}
		if own := other.Observer.Graph.Edges(); own[0].Held != "" {
			t.Error("the node has reviewed before it answered")
		}
	})
}

func TestCommandAsksAgainWhereItCanBlock(t *testing.T) {
	simulate(t, func(p *pool) {
		worker := p.join(p.next())
		p.place("db", p.stable[1])
		ctx := api.WithReportsSince(p.t.Context(), time.Now())
		p.preview(ctx, enforcing("shop/db"))

		p.powerOff(worker) // only a new request can notice that yet
		begin := time.Now()
		if gaps := p.stable[0].Observer.Evidence(ctx).GapsIn(""); len(gaps) > 0 || time.Since(begin) > time.Second {
			t.Errorf("got the gaps %q after %v, want the reports of the first survey", gaps, time.Since(begin))
		}
		if gaps := p.preview(ctx, enforcing("shop/web")).Incomplete; len(gaps) != 1 {
			t.Errorf("got the gaps %q, want that of the node", gaps)
		}
	})
}

func TestCommandAsksAgainUntilRulesAreConfirmed(t *testing.T) {
	simulate(t, func(p *pool) {
		asking, other := p.stable[0], p.stable[1]
		asked := make(chan struct{}, 10)
		other.Protection.Connect(func() state.Report {
			asked <- struct{}{}
			mode := other.Desired.Snapshot().Modes.Of(identity.Service{Namespace: "shop", Name: "web"})
			return state.Report{Workloads: map[string]state.Rules{"shop/" + other.pod(): {Mode: mode}}}
		})
		ctx := api.WithReportsSince(p.t.Context(), time.Now())
		var requests []int
		for i := range 4 {
			if i == 2 {
				p.apply(enforcing("shop/web"))
			}
			time.Sleep(time.Second)
			table, _ := asking.Protection.All(ctx)
			if got := table.Of(table.State.View.Owner(other.podAddr)); state.InDoubt(got) {
				t.Errorf("query %d: got %+v, want confirmed rules", i, got)
			}
			requests = append(requests, len(asked))
		}
		if want := []int{1, 1, 2, 2}; !slices.Equal(requests, want) {
			t.Errorf("got %v requests, want %v", requests, want)
		}
	})
}

// The map and the webhook repeat their queries for as long as they run.
func TestRepeatedQueriesAskOnlyChangedNodes(t *testing.T) {
	simulate(t, func(p *pool) {
		asking, other := p.stable[0], p.stable[1]
		var asked atomic.Int32
		other.Protection.Connect(func() state.Report {
			asked.Add(1)
			mode := other.Desired.Snapshot().Modes.Of(identity.Service{Namespace: "shop", Name: "web"})
			return state.Report{Workloads: map[string]state.Rules{"shop/" + other.pod(): {Mode: mode}}}
		})
		opened := api.WithReportsSince(p.t.Context(), time.Now())
		poll := func() int32 {
			for range 10 {
				time.Sleep(2 * time.Second)
				asking.Protection.All(opened)
			}
			return asked.Swap(0)
		}

		poll()
		if got := poll(); got != 0 {
			t.Errorf("a node at rest got %d requests within the time of reuse, want none", got)
		}
		if _, err := other.Cluster.State.Write(gossip.Endpoints, gossip.Entry{Key: "changed", Value: []byte{1}}); err != nil {
			t.Fatal(err)
		}
		if got := poll(); got != 1 {
			t.Errorf("a node that has published a change got %d requests, want 1", got)
		}
		time.Sleep(10 * time.Minute)
		if got := poll(); got != 0 {
			t.Errorf("a node at rest got %d requests after ten minutes, want none", got)
		}
		opened = api.WithReportsSince(p.t.Context(), time.Now().Add(-time.Minute))
		if got := poll(); got != 1 {
			t.Errorf("a node whose report is older than the query accepts got %d requests, want 1", got)
		}
	})
}

func TestKnownEvidenceNeedsNoNode(t *testing.T) {
	simulate(t, func(p *pool) {
		query, other := p.stable[0].Query, p.stable[1]
		worker := p.join(p.next())
		var asked atomic.Int32
		other.Protection.Connect(func() state.Report {
			asked.Add(1)
			return state.Report{Workloads: map[string]state.Rules{"shop/" + other.pod(): {Mode: policy.Learn}}}
		})
		expectMissing := func(want int) {
			t.Helper()
			if ev := query.Known(p.t.Context()); len(ev.Gaps)+len(ev.Absences) != want {
				t.Errorf("got %q and %v, want %d nodes without a report", ev.Gaps, ev.Absences, want)
			}
		}

		expectMissing(2)
		query.Poll(p.t.Context(), []string{other.name}, func(string) {})
		expectMissing(1)
		ctx := api.WithReportsSince(p.t.Context(), time.Now())
		query.Sweep(ctx, map[string]bool{worker.name: true})
		expectMissing(1)
		query.Sweep(ctx, nil)
		p.powerOff(worker) // a request would fail
		expectMissing(0)
		if got := asked.Load(); got != 1 {
			t.Errorf("two sweeps asked a node %d times for its rules, want once", got)
		}
	})
}

// The node may have run a job since its report. No poll waits for it, because the job has ended.
func TestKnownEvidenceOmitsOutdatedReports(t *testing.T) {
	for name, change := range map[string]func(*pool, *machine) *machine{
		"published": func(p *pool, m *machine) *machine {
			if _, err := m.Cluster.State.Write(gossip.Endpoints, gossip.Entry{Key: "changed", Value: []byte{1}}); err != nil {
				p.t.Fatal(err)
			}
			return m
		},
		"restarted": func(p *pool, m *machine) *machine { p.fail(m); return p.join(m) },
		"replaced":  func(p *pool, m *machine) *machine { p.fail(m); p.deletePod(m); return p.join(p.reimage(m)) },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(p *pool) {
				query, worker := p.stable[0].Query, p.join(p.next())
				ctx := api.WithReportsSince(p.t.Context(), time.Now())
				query.Sweep(ctx, nil)
				worker = change(p, worker)
				time.Sleep(time.Minute)

				p.powerOff(worker)
				p.network.plug(worker.addr, worker.addr) // requests hang
				var sweep sync.WaitGroup
				defer sweep.Wait()
				sweep.Go(func() { query.Sweep(ctx, nil) })
				time.Sleep(300 * time.Millisecond)
				if gaps := query.Known(ctx).Absences; len(gaps) != 1 {
					p.t.Errorf("got the absences %v, want that of the node", gaps)
				}
			})
		})
	}
}

// In a small cluster, a preview polls all nodes, which leaves none to the sweep.
func TestPollCatchesUpWithTheLedger(t *testing.T) {
	simulate(t, func(p *pool) {
		asking, other := p.stable[0], p.stable[1]
		until := time.Now().Add(time.Hour)
		rules := ledger.Rules[int]{Merge: func(a, b int) int { return max(a, b) }, Until: func(int) time.Time { return until }, Bytes: 1 << 10}
		synctest.Wait()
		records := ledger.Register(asking.Ledger, "test", rules)
		ledger.Register(other.Ledger, "test", rules).AddLocal("of a removed node", 1)

		asking.Query.Sweep(p.t.Context(), map[string]bool{other.name: true})
		asking.Query.Poll(p.t.Context(), []string{other.name}, func(string) {
			if len(records.All()) != 1 {
				p.t.Error("the poll has ended without the record")
			}
		})
	})
}
