package flow

import (
	"net/netip"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestPortlessReplies(t *testing.T) {
	const gre, esp = 47, 50
	gateway, router, remote := podAddr(10), podAddr(11), "203.0.113.9"
	h := newShopTraffic()
	h.owned(10, "", "gateway", "app=gateway")
	h.owned(11, "", "router", "app=router")
	h.call(gateway, router, gre, 0)
	h.call(gateway, remote, esp, 0)
	h.tcp(10, router, 80)
	peer := func(addr string) identity.Peer { return h.view.Peer(netip.MustParseAddr(addr)) }
	for _, observedOnly := range []bool{false, true} {
		set := parse(t, generate(t, replay(t, h.log, Limits{}).Edges(), h.view, Options{ObservedOnly: observedOnly}))
		allowed(t, set, h.view, h.log)
		for _, tt := range []struct {
			from string
			ports
			want bool
		}{
			{router, ports{gre, 0}, !observedOnly},
			{remote, ports{esp, 0}, !observedOnly},
			{router, ports{esp, 0}, false},
			{"203.0.113.10", ports{esp, 0}, false},
			{router, ports{identity.TCP, 80}, false},
		} {
			d := set.Evaluate(h.view, policy.Connection{Client: peer(tt.from), Server: peer(gateway), Protocol: tt.protocol, Port: tt.port})
			if (d.Verdict == policy.Allow) != tt.want {
				t.Errorf("observed only %v: %s from %s: %v", observedOnly, tt.protocol, tt.from, d.Reasons())
			}
		}
	}
}
