package alerting

import (
	"net/netip"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestAllowingAnOutsideClientAcceptsNoOther(t *testing.T) {
	from := func(addr string) flow.Edge {
		return flow.Edge{Key: flow.Key{Client: flow.End{Kind: identity.World, Addr: netip.MustParseAddr(addr)},
			Server: flow.End{Kind: identity.Pod, Service: identity.Service{Namespace: "shop", Name: "db"}}, Protocol: identity.TCP, Port: 5432}}
	}
	known := []flow.Edge{from("198.51.100.7"), from("10.0.0.5")}
	a := alert.Alert{Client: alert.Party{Service: "world", Addr: known[1].Client.Addr}}
	e := alert.Edge{Server: "shop/db", Protocol: identity.TCP, Port: 5432, Verdict: policy.Deny}
	if got := edgeOfAlert(known, &a, e); got != &known[1] {
		t.Errorf("edge %v, want that of %s", got, a.Client.Addr)
	}
	everybody := flow.Edge{Key: known[0].Wide()}
	if new(Manager).acceptable(&everybody, e) {
		t.Error("the edge of all outside clients is acceptable")
	}
}
