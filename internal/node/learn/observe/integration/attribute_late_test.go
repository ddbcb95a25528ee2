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

// TestRestartAddsNoEdges: calls to an empty Service, to a pod that is not known yet, and through a Service without
// selector all become one edge. A call to a pod that has ended adds nothing.
func TestRestartAddsNoEdges(t *testing.T) {
	now := time.Now()
	n := nodetest.New(t, t.TempDir(), &now)
	web, db, vip, manual := netip.MustParseAddr("10.88.0.2"), netip.MustParseAddr("10.88.1.2"), netip.MustParseAddr("10.96.0.7"), netip.MustParseAddr("10.96.0.8")
	ports := []identity.ServicePort{{Protocol: identity.TCP, Port: 5432}}
	n.Index.SetServices([]identity.KubeService{
		{Namespace: "shop", Name: "db-rw", Selector: identity.Labels{"app": "db"}, Addrs: []netip.Addr{vip}, Ports: ports},
		{Namespace: "shop", Name: "db-leader", Endpoints: []identity.Endpoint{{Addr: db, Protocol: identity.TCP, Port: 5432}}, Addrs: []netip.Addr{manual}, Ports: ports},
	})
	call := func(server netip.Addr) {
		n.Observer.HandleRecord("web-1", flow.Record{Time: now, Event: flow.NewConnection, Direction: policy.Egress, Client: web, Server: server,
			Protocol: identity.TCP, Port: 5432, Verdict: policy.Allow, Count: 1})
	}
	want := func(count uint64) {
		t.Helper()
		if edges := n.Observer.Edges(); len(edges) != 1 || edges[0].Server.String() != "shop/db" || edges[0].Count() != count {
			t.Fatalf("edges %v, want one with %d connections", edges, count)
		}
	}
	call(vip)
	call(db)
	n.Index.Upsert(identity.Workload{ID: "db", Namespace: "shop", Name: "db-0", Labels: identity.Labels{"app": "db"}, Addrs: []netip.Addr{db}, Source: identity.SourceGossip})
	call(manual)
	want(3)
	n.Index.Withdraw("db", identity.SourceGossip)
	now = now.Add(time.Hour)
	call(db)
	want(3)
}
