package state

import (
	"net/netip"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

func TestRuleAfterLookup(t *testing.T) {
	const fence = "egress: [{action: Deny, to: [{ipBlock: {cidr: 0.0.0.0/0}}]}]"
	tests := []struct{ spec, addr, name, want string }{
		{fence, "10.88.0.2", "api.pay.example", "shop/p egress[0]"},
		{"egress: [{action: Deny, to: [{ipBlock: {cidr: 203.0.113.0/24}}]}]", "10.88.0.2", "api.pay.example", ""}, // from a list of bogons
		{"egress: [{action: Deny, ports: [{port: 443}]}]", "10.88.0.2", "api.pay.example", ""},                    // the call may have another port
		{fence, "fd00::2", "api.pay.example", ""},
		{fence, "10.88.0.2", "_ldap._tcp.corp.example", ""}, // no call follows
		{"policyTypes: [Egress]", "10.88.0.2", "api.pay.example", ""},
	}
	for _, tt := range tests {
		index := identity.NewIndex("node")
		index.Upsert(identity.Workload{ID: "cart", Namespace: "shop", Name: "cart", Service: cart, Addrs: []netip.Addr{netip.MustParseAddr(tt.addr)}})
		p := carrierSet(t, "enforce", "podSelector: {}, "+tt.spec).Policies()[0]
		policies, err := NewPolicies(map[PolicyRef]Policy{PolicyRefOf(p): {Policy: *p}}, time.Now())
		if err != nil {
			t.Fatal(err)
		}

		s := &State{Policies: policies, View: index.View()}
		if got := s.RuleAfterLookup(s.View.Workload("cart"), tt.name); got != tt.want {
			t.Errorf("%s from %s under {%s}: got %q, want %q", tt.name, tt.addr, tt.spec, got, tt.want)
		}
	}
}
