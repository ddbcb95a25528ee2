package query_test

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// TestAlertAboutHeldName checks that the ID of an alert decides a held call, whose server is a DNS name.
func TestAlertAboutHeldName(t *testing.T) {
	now, ctx := time.Now(), t.Context()
	d := nodetest.New(t, t.TempDir(), &now)
	d.Alerts.List.Now = func() time.Time { return now }
	const name = "files.example.com"
	client := resolve.PodPeer(d.Index.View().Workload("web-1"))
	addrs := []string{"192.0.2.80", "192.0.2.81"}
	for _, addr := range addrs {
		server := identity.Peer{Kind: identity.World, Addr: netip.MustParseAddr(addr)}
		d.Observer.Graph.ObserveNamed(flow.Record{Time: now, Workload: "web-1", Event: flow.NewConnection, Direction: policy.Egress, Verdict: policy.Allow,
			Client: client.Addr, Server: server.Addr, Protocol: identity.TCP, Port: 443, Count: 1}, client, server, nil, []string{name})
	}
	d.Alerts.List.Add(alert.Alert{Kind: alert.NewEdge, Severity: alert.Medium, Verdict: policy.Allow, Time: now, First: now, Last: now, Count: 1,
		Client: alert.Party{Service: "shop/web"}, Server: alert.Party{Service: name}, Protocol: identity.TCP, Port: 443}, policy.Egress)
	now = now.Add(time.Minute)
	id := d.Alerts.List.Due()[0].ID

	// As for any alert, a denial has the addresses, because no rule closes the other names of that host.
	for deny, want := range map[bool][]string{false: {name}, true: addrs} {
		p, err := d.Query.Patch(ctx, api.PatchRequest{Alert: id, Deny: deny})
		var servers []string
		for _, c := range p.Calls {
			servers = append(servers, c.Server)
		}
		if slices.Sort(servers); err != nil || len(p.Obstacles) > 0 || !slices.Equal(servers, want) {
			t.Errorf("deny %t: got the calls %+v and the obstacles %q, %v; want the calls to %s", deny, p.Calls, p.Obstacles, err, want)
		}
		for _, e := range p.Edits {
			if !deny && strings.Contains(e.After, "192.0.2.8") {
				t.Errorf("the rule has the address instead of the name:\n%s", e.After)
			}
		}
	}
}
