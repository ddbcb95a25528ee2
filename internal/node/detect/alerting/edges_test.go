package alerting

import (
	"net/netip"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/text/program"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// TestEdgeOfAlert: what is said of one outside host holds for that host.
func TestEdgeOfAlert(t *testing.T) {
	web := flow.End{Kind: identity.Pod, Service: identity.Service{Namespace: "shop", Name: "web"}}
	to := func(end flow.End) flow.Edge {
		return flow.Edge{Key: flow.Key{Client: web, Server: end, Protocol: identity.TCP, Port: 443}}
	}
	wide := flow.End{Kind: identity.World}
	host := func(name string) flow.End { return flow.End{Kind: identity.World, Name: name} }
	known := []flow.Edge{to(wide), to(host("a.example")), to(host("b.example")), to(flow.End{Kind: identity.World, Addr: netip.MustParseAddr("203.0.113.7")})}
	known[2].Addrs.Items = []flow.Seen[netip.Addr]{{What: netip.MustParseAddr("203.0.113.10")}}
	for _, c := range []struct {
		server, name string
		want         flow.End
	}{
		{"203.0.113.8", "b.example", host("b.example")},
		{"203.0.113.7", "", known[3].Server},
		{"203.0.113.10", "", host("b.example")},
		{"203.0.113.9", "", wide},
		{"203.0.113.9", "c.example", wide},
	} {
		e := alert.Edge{Server: c.server, Name: c.name, Protocol: identity.TCP, Port: 443}
		if got := edgeOfAlert(known, &alert.Alert{Client: alert.Party{Service: "shop/web"}}, e); got == nil || got.Server != c.want {
			t.Errorf("%s %s: %+v, want %v", c.server, c.name, got, c.want)
		}
	}
	if got := edgeOfAlert(known[1:3], &alert.Alert{Client: alert.Party{Service: "shop/web"}}, alert.Edge{Server: "203.0.113.9", Protocol: identity.TCP, Port: 443}); got != nil {
		t.Errorf("an unknown host is %v", got.Server)
	}
}

func TestEarlierDecisionLeavesProgramOpen(t *testing.T) {
	web := flow.End{Kind: identity.Pod, Service: identity.Service{Namespace: "shop", Name: "web"}}
	known := []flow.Edge{{Key: flow.Key{Client: web, Protocol: identity.TCP, Port: 443}}}
	call := alert.Edge{Server: "203.0.113.9", Protocol: identity.TCP, Port: 443, Known: true, Verdict: policy.Allow,
		First: time.Now(), Process: &flow.Process{Command: "/tmp/x", NotInImage: program.Written}}
	a := &alert.Alert{Client: alert.Party{Service: "shop/web"}, Details: &alert.Details{Edges: []alert.Edge{call}}}
	for after, want := range map[time.Duration]bool{-time.Hour: false, time.Minute: true} {
		known[0].Decision = flow.Decision{Accepted: true, At: call.First.Add(after)}
		if got := allDecided(known, a); got != want {
			t.Errorf("a decision %v after the call: got decided %t, want %t", after, got, want)
		}
	}
}
