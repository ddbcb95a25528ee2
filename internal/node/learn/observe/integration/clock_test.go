package observe_test

import (
	"net/netip"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// TestClockAndGraph: when the clock jumps, connections are still those of who has the address now, not of who had it before,
// and were seen at the time that it is.
func TestClockAndGraph(t *testing.T) {
	for name, jumps := range map[string][]time.Duration{
		"an hour back":                 {-time.Hour},
		"a day ahead, and right again": {24 * time.Hour, -24 * time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			now := time.Date(2026, 3, 2, 8, 0, 0, 0, time.UTC)
			d := nodetest.New(t, t.TempDir(), &now)
			addr := netip.MustParseAddr("10.88.0.9")
			has := func(name string) {
				d.Index.Upsert(identity.Workload{ID: name, Namespace: "shop", Name: name, Service: identity.Service{Namespace: "shop", Name: name},
					Addrs: []netip.Addr{addr}, Local: true, Source: identity.SourceCNI, Since: now})
			}
			see := func() flow.Edge {
				t.Helper()
				d.Observer.HandleRecord("web-1", flow.Record{Time: now, Event: flow.NewConnection, Direction: policy.Egress, Workload: "web-1",
					Client: netip.MustParseAddr("10.88.0.2"), Server: addr, Protocol: identity.TCP, Port: 5432, Verdict: policy.Allow, Count: 1})
				for _, e := range d.Observer.Graph.Edges() {
					if e.Server.Service.Name == "heir" {
						return e
					}
				}
				t.Fatalf("taken for somebody else's: %+v", d.Observer.Graph.Edges())
				return flow.Edge{}
			}
			has("former")
			d.Observer.FollowClock()
			now = now.Add(2 * time.Hour)
			d.Index.Withdraw("former", identity.SourceCNI)
			has("heir")
			now = now.Add(time.Minute)
			d.Observer.FollowClock()
			see()
			for _, jump := range jumps {
				now = now.Add(jump)
				d.Observer.FollowClock()
				now = now.Add(time.Second)
				if e := see(); !e.Last.Equal(now) || e.First.After(now) {
					t.Errorf("first %v, last %v; it is %v", e.First, e.Last, now)
				}
			}
		})
	}
}
