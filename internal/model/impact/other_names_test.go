package impact

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

// egressOfWeb returns a policy that allows some peers or, without any, leaves the egress open.
func egressOfWeb(peers string) api.ApplyRequest {
	spec := "policyTypes: [Egress], egress: [{to: [" + peers + "], ports: [{port: 443}]}]"
	if peers == "" {
		spec = "policyTypes: [Ingress]"
	}
	text := "{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: web, namespace: shop}, spec: {podSelector: {}, " + spec + "}}"
	return api.ApplyRequest{Files: []api.File{{Name: "web.yaml", Data: text}}, Mode: "enforce"}
}

func callToAlias() flow.Edge {
	e := callToCart("web")
	e.Server, e.Servers, e.Port = flow.End{Kind: identity.World, Name: "www.shop.example"}, flow.Edge{}.Servers, 443
	e.Names.Items = []flow.Seen[flow.DNSName]{{What: "www.shop.example"}, {What: "cdn.example"}}
	e.Addrs.Items = []flow.Seen[netip.Addr]{{What: netip.MustParseAddr("198.51.100.7")}}
	return e
}

func TestNameThatStaysAllowed(t *testing.T) {
	const alias, target, other = "{dnsName: www.shop.example}", "{dnsName: cdn.example}", "{dnsName: other.example}"
	const block = "{ipBlock: {cidr: 198.51.100.0/24}}"
	for _, tt := range []struct {
		name, before, after string
		want                bool
	}{
		{"by its target", alias + ", " + target, target, true},
		{"by its address", alias + ", " + block, block, true},
		{"broken", alias, other, false},
		{"keeps its rule", alias + ", " + target, alias, false},
		{"gets a wider rule", alias, "{dnsName: '*.shop.example'}", false},
		{"was open", "", block, false},
		{"never had a rule", target + ", " + other, target, false},
	} {
		s := shopState(t, egressOfWeb(tt.before))
		p := Of(planOf(t, s, egressOfWeb(tt.after)), &Evidence{View: s.View, Edges: []flow.Edge{callToAlias()}}, "")
		got := slices.ContainsFunc(p.Warnings, func(w string) bool {
			return strings.HasPrefix(w, "shop/web → www.shop.example TCP/443 loses its rule, but stays allowed: shop/web egress[0]")
		})
		if got != tt.want {
			t.Errorf("%s: got the warnings %q, want one about the name: %t", tt.name, p.Warnings, tt.want)
		}
	}
}

func TestRemediesNameOutsideHost(t *testing.T) {
	s := shopState(t, egressOfWeb("{dnsName: www.shop.example}"))
	p := Of(planOf(t, s, egressOfWeb("{dnsName: other.example}")), &Evidence{View: s.View, Planned: []flow.Edge{callToAlias()}}, "")
	broken := OfKind(p.Consequences, api.ConsequenceBreaksPlanned)
	if len(broken) != 1 || broken[0].Latent || len(p.Risks) != 1 || !strings.HasSuffix(p.Risks[0], "bulkhead allow shop/web www.shop.example TCP/443") {
		t.Errorf("got %+v and the risks %q, want one consequence with the command for the name", broken, p.Risks)
	}
}
