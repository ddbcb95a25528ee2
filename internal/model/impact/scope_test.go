package impact

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/internal/model/declared"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func cartWith(rules string) []api.File {
	return []api.File{{Name: "cart.yaml", Data: `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy,
  metadata: {name: cart, namespace: shop}, spec: {podSelector: {matchLabels: {app: cart}}, ` + rules + `}}`}}
}

func TestUnusedRulesAreThoseOfTheChange(t *testing.T) {
	files := cartWith("ingress: [{ports: [{port: 8080}]}, {ports: [{port: 9}]}]")
	for name, tt := range map[string]struct {
		before, change api.ApplyRequest
		want           int
	}{
		"a new policy":        {api.ApplyRequest{}, api.ApplyRequest{Files: files}, 1},
		"an unchanged policy": {api.ApplyRequest{Files: files}, api.ApplyRequest{Files: files, Mode: "enforce"}, 0},
	} {
		s := shopState(t, tt.before)
		got := Of(planOf(t, s, tt.change), &Evidence{View: s.View, Edges: []flow.Edge{callToCart("web")}}, "").Unused
		if len(got) != tt.want || tt.want > 0 && !strings.HasSuffix(got[0], "ingress[1]") {
			t.Errorf("%s: got %q, want %d with ingress[1]", name, got, tt.want)
		}
	}
}

func TestRisksOfObservedEdges(t *testing.T) {
	outside := flow.End{Kind: identity.World, Addr: netip.MustParseAddr("203.0.113.8")}
	fromOutside, toOutside, toHighPort := callToCart("web"), callToCart("cart"), callToCart("web")
	fromOutside.Client = flow.End{Kind: identity.World, Addr: netip.MustParseAddr("192.168.7.8")}
	neighbor, merged := callToCart("web"), callToCart("web")
	neighbor.Client = flow.End{Kind: identity.World, Addr: netip.MustParseAddr("10.0.0.99")}
	merged.Client = flow.End{Kind: identity.World}
	merged.Addrs.Items = []flow.Seen[netip.Addr]{{What: neighbor.Client.Addr}}
	toOutside.Server = outside
	toHighPort.Port = 40000
	toHighPort.Servers.Items = make([]flow.Seen[flow.Member], 1) // one run of the server

	for _, tt := range []struct {
		edge        flow.Edge
		rules, want string
	}{
		{fromOutside, "ingress: [{from: [{ipBlock: {cidr: 192.168.7.8/32}}]}]", "the client gets another address"},
		{fromOutside, "ingress: [{from: [{ipBlock: {cidr: 192.168.7.0/24}}]}]", ""},
		{fromOutside, "ingress: []", ""}, // it breaks, which is more than a risk
		{neighbor, "ingress: [{from: [{ipBlock: {cidr: 10.0.0.99/32}}]}]", "also admits the next pod"},
		{neighbor, "ingress: [{from: [{ipBlock: {cidr: 10.0.0.0/24}}]}]", ""},
		{merged, "ingress: [{from: [{ipBlock: {cidr: 10.0.0.99/32}}]}]", "10.0.0.99 → shop/cart TCP/8080: this client may be a pod"},
		{toOutside, "egress: [{to: [{ipBlock: {cidr: 203.0.113.8/32}}]}]", "the host moves"},
		{toHighPort, "ingress: [{ports: [{port: 40000}]}]", "the kernel may have chosen this port"},
		{toHighPort, "ingress: [{ports: [{port: 32768, endPort: 60999}]}]", ""},
	} {
		s := shopState(t, api.ApplyRequest{})
		p := planOf(t, s, api.ApplyRequest{Files: cartWith(tt.rules), Mode: "enforce"})
		got := strings.Join(Of(p, &Evidence{View: s.View, Edges: []flow.Edge{tt.edge}}, "").Risks, "\n")
		if !strings.Contains(got, tt.want) || tt.want == "" && got != "" {
			t.Errorf("%s with %s: got the risks %q, want %q", tt.edge.Key, tt.rules, got, tt.want)
		}
	}
}

// The two pods of a rolling update have called each other, and only one is left.
func TestCallBetweenFormerReplicasBreaks(t *testing.T) {
	e := callToCart("cart")
	e.Clients.Items = []flow.Seen[flow.Member]{{What: flow.Member{Namespace: "shop", Name: "cart-old"}}}
	e.Servers.Items = []flow.Seen[flow.Member]{{What: flow.Member{Namespace: "shop", Name: "cart"}}}
	throughService := e
	throughService.VIPs.Items = []flow.Seen[flow.Dialled]{{What: flow.Dialled{Key: identity.VIPKey{Addr: netip.MustParseAddr("10.96.0.7"), Protocol: e.Protocol, Port: 80}}}}

	for rules, want := range map[string]string{
		"ingress: []": "breaks shop/cart",
		"ingress: [{from: [{podSelector: {matchLabels: {app: cart}}}]}]": "",
		"ingress: [{from: [{ipBlock: {cidr: 10.0.0.0/24}}]}]":            "",
	} {
		for name, edge := range map[string]flow.Edge{"directly": e, "through a Service": throughService} {
			s := shopState(t, api.ApplyRequest{})
			p := planOf(t, s, api.ApplyRequest{Files: cartWith(rules), Mode: "enforce"})
			if got := verdictChanges(Of(p, &Evidence{View: s.View, Edges: []flow.Edge{edge}}, "")); got != want {
				t.Errorf("%s, %s: got %q, want %q", rules, name, got, want)
			}
		}
	}
}

func TestRisksAreLimited(t *testing.T) {
	s := shopState(t, api.ApplyRequest{})
	p := planOf(t, s, api.ApplyRequest{Files: cartAdmits("web")})
	got := Of(p, &Evidence{View: s.View, Unread: make([]string, change.MaxWarnings+2)}, "").Risks
	if len(got) != change.MaxWarnings+1 || !strings.HasPrefix(got[change.MaxWarnings], "and 2 more") {
		t.Errorf("got %d risks, want %d and the number of the others", len(got), change.MaxWarnings)
	}
}

func TestPreviewOfOneNamespace(t *testing.T) {
	s := shopState(t, api.ApplyRequest{})
	p := planOf(t, s, api.ApplyRequest{Files: cartAdmits("web"), Mode: "enforce"})

	bank := flow.End{Kind: identity.Pod, Service: identity.Service{Namespace: "bank", Name: "till"}}
	inBank, byAddress := callToCart("old"), callToCart("old")
	inBank.Client, inBank.Server = bank, bank
	byAddress.Client = flow.End{Kind: identity.World, Addr: netip.MustParseAddr("203.0.113.8")}
	byAddress.Server = flow.End{Addr: netip.MustParseAddr("10.0.0.1")}
	byAddress.Last = started.AddDate(0, 0, 1)
	ev := Evidence{
		View: s.View, Edges: []flow.Edge{inBank, byAddress},
		Unseen: []declared.Dependency{{Key: flow.Key{Client: bank}, Reason: "it has not run"}},
		Frames: func(_, _ *state.State) []api.PreviewRow {
			return []api.PreviewRow{{Edge: api.Edge{Client: "bank/till", Server: "bank/db"}}}
		},
	}

	for namespace, want := range map[string]string{
		"":     "breaks 203.0.113.8, breaks bank/till; 1 unknown, 1 risks",
		"shop": "breaks 203.0.113.8; 0 unknown, 0 risks",
	} {
		preview := Of(p, &ev, namespace)
		if got := fmt.Sprintf("%s; %d unknown, %d risks", verdictChanges(preview), len(preview.Unknown), len(preview.Risks)); got != want {
			t.Errorf("namespace %q: got %q, want %q", namespace, got, want)
		}
	}
}

func TestHeldEdgeSaysWhy(t *testing.T) {
	s := shopState(t, api.ApplyRequest{})
	p := planOf(t, s, api.ApplyRequest{Files: cartAdmits("web"), Mode: "enforce"})
	for _, held := range []string{"", "it is unusual"} {
		e := callToCart("old")
		e.Held = held
		got := Of(p, &Evidence{View: s.View, Edges: []flow.Edge{e}}, "").Breaks
		if len(got) != 1 || strings.Contains(got[0].Reason, "held for review: "+held) != (held != "") {
			t.Errorf("got %+v, want one break that is held because %q", got, held)
		}
	}
}

func TestGraphHasEveryEndOnce(t *testing.T) {
	fromOutside := callToCart("web")
	fromOutside.Client = flow.End{Kind: identity.World, Addr: netip.MustParseAddr("203.0.113.8")}
	g := Graph([]flow.Edge{callToCart("web"), fromOutside}, map[identity.Service]int{shopService("cart"): 2, shopService("idle"): 1},
		func(identity.Service) policy.Mode { return policy.Enforce }, func(*flow.Edge) string { return api.VerdictOpen })

	var got []string
	for _, n := range g.Nodes {
		got = append(got, fmt.Sprint(n.Name, " ", n.Kind, " ", n.Workloads))
	}
	want := []string{"203.0.113.8 world 0", "shop/cart service 2", "shop/idle service 1", "shop/web service 0"}
	if !slices.Equal(got, want) || len(g.Edges) != 2 {
		t.Errorf("got %q and %d edges, want %q and 2", got, len(g.Edges), want)
	}
}
