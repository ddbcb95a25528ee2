package impact

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestUpstreamRisks(t *testing.T) {
	router, own := netip.MustParseAddr("192.0.2.53"), netip.MustParseAddr("10.0.0.1")
	egress := func(rules string) api.ApplyRequest {
		return api.ApplyRequest{Files: []api.File{{Name: "dns.yaml", Data: `{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, ` +
			`metadata: {name: dns, namespace: shop}, spec: {podSelector: {}, policyTypes: [Egress], egress: [` + rules + `]}}`}}}
	}
	enforce := api.ApplyRequest{Mode: "enforce", Services: []string{"shop/dns"}}
	tests := []struct {
		name        string
		webResolver netip.Addr
		before, now api.ApplyRequest
		wantRisk    bool
	}{
		{"isolated", own, api.ApplyRequest{}, egress(""), true},
		{"a rule for its own resolvers", own, api.ApplyRequest{}, egress("{to: [{network: dns}]}"), true},
		{"enforced later", own, egress(""), enforce, true},
		{"at risk already", own, egress(""), egress("{to: [{ipBlock: {cidr: 198.51.100.1/32}}]}"), false},
		{"a rule for the upstream", own, api.ApplyRequest{}, egress("{to: [{ipBlock: {cidr: 192.0.2.53/32}}]}"), false},
		{"nobody's resolver", router, api.ApplyRequest{}, egress(""), false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			index := identity.NewIndex("node")
			add := func(name string, addr, resolver netip.Addr) {
				index.Upsert(identity.Workload{ID: name, Namespace: "shop", Name: name, Service: shopService(name), Since: started,
					Addrs: []netip.Addr{addr}, Resolvers: []netip.Addr{resolver}})
			}
			add("dns", own, router)
			add("web", own.Next(), tt.webResolver)
			none, err := state.NewPolicies(nil, started)
			if err != nil {
				t.Fatal(err)
			}
			s := &state.State{Policies: none, Modes: state.NewModes(state.Config{Default: policy.Learn}, index), View: index.View()}
			first := planOf(t, s, tt.before)
			s = s.With(first.After, first.Modes)

			query := callToCart("dns")
			query.Server, query.Protocol, query.Port = flow.End{Kind: identity.Resolver}, identity.UDP, identity.DNSPort
			risks := Of(planOf(t, s, tt.now), &Evidence{View: s.View, Edges: []flow.Edge{query}}, "").Risks
			if got := len(risks) == 1 && strings.HasPrefix(risks[0], "shop/dns → 192.0.2.53 UDP/53: "); got != tt.wantRisk || len(risks) > 1 {
				t.Errorf("got the risks %q, want one about the upstream: %v", risks, tt.wantRisk)
			}
		})
	}
}
