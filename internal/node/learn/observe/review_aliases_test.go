package observe

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

func TestRefusedHostIsHeld(t *testing.T) {
	now := time.Now()
	addr := netip.MustParseAddr("198.51.100.150")
	call := func(client string, port uint16, names ...string) flow.Edge {
		e := flow.Edge{First: now, Last: now, AtClient: flow.Tally{Allowed: 1}, Early: true}
		e.Client = flow.End{Kind: identity.Pod, Service: identity.Service{Namespace: "shop", Name: client}}
		e.Server, e.Protocol, e.Port = flow.End{Addr: addr}, identity.TCP, port
		if len(names) > 0 {
			e.Server = flow.End{Name: names[0]}
			e.Addrs.Items = []flow.Seen[netip.Addr]{{What: addr}}
		}
		for _, name := range names {
			e.Names.Items = append(e.Names.Items, flow.Seen[flow.DNSName]{What: flow.DNSName(name)})
		}
		return e
	}
	alias, target, byAddress := call("web", 443, "www.example", "cdn.example"), call("web", 443, "cdn.example"), call("web", 443)
	ob := testObserver(t, &now)
	ob.Graph.Restore([]flow.Edge{alias, target, byAddress,
		call("web", 443, "other.example"), call("web", 80, "cdn.example"), call("db", 443, "cdn.example")})

	check := func(when string, want ...flow.Key) {
		t.Helper()
		ob.updateHolds()
		var got []flow.Key
		for _, e := range ob.AllEdges().Edges() {
			if e.Waits() && !e.Suspicious() {
				got = append(got, e.Key)
			}
		}
		slices.SortFunc(want, flow.Key.Compare)
		if !slices.Equal(got, want) {
			t.Errorf("%s: got the holds %v, want %v", when, got, want)
		}
	}

	ob.Graph.Decide(alias.Key, flow.Decision{At: now})
	check("the alias is refused", target.Key, byAddress.Key)
	ob.Graph.Decide(alias.Key, flow.Decision{})
	check("the refusal is withdrawn")
	ob.Graph.Decide(target.Key, flow.Decision{At: now})
	check("the target is refused", alias.Key, byAddress.Key)
}
