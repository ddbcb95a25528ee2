package impact

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/internal/model/declared"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

var started = time.Date(2026, 1, 8, 0, 0, 0, 0, time.UTC) // when the workloads of shopState started

func shopService(name string) identity.Service {
	return identity.Service{Namespace: "shop", Name: name}
}

// cartAdmits returns a policy that isolates the ingress of shop/cart and admits some services.
func cartAdmits(clients ...string) []api.File {
	return []api.File{{Name: "cart.yaml", Data: fmt.Sprintf(`apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: cart, namespace: shop}
spec:
  podSelector: {matchLabels: {app: cart}}
  ingress: [{from: [{podSelector: {matchExpressions: [{key: app, operator: In, values: [%s]}]}}]}]
`, strings.Join(clients, ", "))}}
}

// shopState returns the state after a request, with cart, web and old at 10.0.0.1 to 10.0.0.3.
func shopState(t *testing.T, r api.ApplyRequest) *state.State {
	t.Helper()
	index := identity.NewIndex("node")
	for i, name := range []string{"cart", "web", "old"} {
		index.Upsert(identity.Workload{ID: name, Namespace: "shop", Name: name, Service: shopService(name), Since: started,
			Labels: identity.Labels{"app": name}, Addrs: []netip.Addr{netip.AddrFrom4([4]byte{10, 0, 0, byte(i + 1)})}})
	}
	none, err := state.NewPolicies(nil, started)
	if err != nil {
		t.Fatal(err)
	}
	empty := &state.State{Policies: none, Modes: state.NewModes(state.Config{Default: policy.Learn}, index), View: index.View()}
	p := planOf(t, empty, r)
	return empty.With(p.After, p.Modes)
}

func planOf(t *testing.T, s *state.State, r api.ApplyRequest) *change.Plan {
	t.Helper()
	p := change.New(s, started)
	if err := p.Request(&r, change.Options{}); err != nil {
		t.Fatal(err)
	}
	if err := p.Finish(); err != nil {
		t.Fatal(err)
	}
	return &p
}

// callToCart returns an allowed edge from a service.
func callToCart(client string) flow.Edge {
	key := flow.Key{
		Client:   flow.End{Kind: identity.Pod, Service: shopService(client)},
		Server:   flow.End{Kind: identity.Pod, Service: shopService("cart")},
		Protocol: identity.TCP,
		Port:     8080,
	}
	return flow.Edge{Key: key, First: started, Last: started, AtServer: flow.Tally{Allowed: 1}}
}

// verdictChanges lists the clients of the edges that a preview breaks, denies and opens.
func verdictChanges(p api.Preview) string {
	var out []string
	for verb, rows := range map[string][]api.PreviewRow{"breaks": p.Breaks, "denies": p.Denies, "opens": p.Opens} {
		for _, row := range rows {
			text := verb + " " + row.Client
			if row.Already {
				text += " already"
			}
			out = append(out, text)
		}
	}
	slices.Sort(out)
	return strings.Join(out, ", ")
}

func TestPreviewOfEdges(t *testing.T) {
	type request = api.ApplyRequest
	enforced := request{Files: cartAdmits("web"), Mode: "enforce"}
	alerted := request{Files: cartAdmits("web"), Mode: "alert"}
	for name, tt := range map[string]struct {
		before, change request
		want           string
		enforced       bool
	}{
		"a policy in enforce":      {request{}, enforced, "breaks shop/old", true},
		"a policy in alert":        {request{}, alerted, "denies shop/old", false},
		"a complete policy":        {request{}, request{Files: cartAdmits("web", "old"), Mode: "enforce"}, "", true},
		"only the mode":            {alerted, request{Mode: "enforce", Services: []string{"shop/cart"}}, "breaks shop/old already", true},
		"a denial that stays":      {alerted, request{Files: cartAdmits("web", "new")}, "denies shop/old already", false},
		"an enforced denial stays": {enforced, request{Files: cartAdmits("web", "new")}, "", true},
		"another client":           {enforced, request{Files: cartAdmits("old")}, "breaks shop/web, opens shop/old", true},
		"a shadow":                 {enforced, request{Files: cartAdmits("old"), Shadow: true}, "", false},
	} {
		s := shopState(t, tt.before)
		got := Of(planOf(t, s, tt.change), &Evidence{View: s.View, Edges: []flow.Edge{callToCart("web"), callToCart("old")}}, "")
		if verdictChanges(got) != tt.want || got.Enforced != tt.enforced {
			t.Errorf("%s: %q, enforced %v; want %q, %v", name, verdictChanges(got), got.Enforced, tt.want, tt.enforced)
		}
	}
}

func TestPreviewNamesTheAddressThatBreaks(t *testing.T) {
	const deny = `apiVersion: bulkhead.dev/v1alpha1
kind: Policy
metadata: {name: block, namespace: shop}
spec: {podSelector: {}, isolate: false, egress: [{action: Deny, to: [{ipBlock: {cidr: 198.51.100.8/32}}]}]}`
	e := callToCart("web")
	e.Server, e.AtClient = flow.End{Kind: identity.World, Name: "api.geo.example"}, flow.Tally{Allowed: 1}
	e.Addrs.Items = []flow.Seen[netip.Addr]{{What: netip.MustParseAddr("198.51.100.7")}, {What: netip.MustParseAddr("198.51.100.8")}}

	s := shopState(t, api.ApplyRequest{Mode: "enforce", Services: []string{"shop/web"}})
	plan := planOf(t, s, api.ApplyRequest{Files: []api.File{{Name: "block.yaml", Data: deny}}})
	if got := Of(plan, &Evidence{View: s.View, Edges: []flow.Edge{e}}, "").Breaks; len(got) != 1 || got[0].Server != "198.51.100.8" {
		t.Errorf("got %+v, want a call to 198.51.100.8", got)
	}
}

func TestPreviewOfOneOutsideClient(t *testing.T) {
	const deny = `apiVersion: bulkhead.dev/v1alpha1
kind: Policy
metadata: {name: block, namespace: shop}
spec: {podSelector: {}, isolate: false, ingress: [{action: Deny, from: [{ipBlock: {cidr: 198.51.100.8/32}}]}]}`
	e := callToCart("web")
	e.Client = flow.End{Kind: identity.World}
	e.Addrs.Items = []flow.Seen[netip.Addr]{{What: netip.MustParseAddr("198.51.100.7")}, {What: netip.MustParseAddr("198.51.100.8")}}

	s := shopState(t, api.ApplyRequest{Mode: "enforce", Services: []string{"shop/cart"}})
	plan := planOf(t, s, api.ApplyRequest{Files: []api.File{{Name: "block.yaml", Data: deny}}})
	got := Of(plan, &Evidence{View: s.View, Edges: []flow.Edge{e}}, "").Breaks
	if len(got) != 1 || got[0].Client != "198.51.100.8" || !got[0].SharedCounts {
		t.Errorf("got %+v, want a call from 198.51.100.8 with the counts of both clients", got)
	}
}

func TestPreviewOfEvidence(t *testing.T) {
	s := shopState(t, api.ApplyRequest{})
	p := planOf(t, s, api.ApplyRequest{Files: cartAdmits("web"), Mode: "enforce"})
	preview := func(ev Evidence, namespace string) api.Preview {
		ev.View = s.View
		return Of(p, &ev, namespace)
	}
	old := []flow.Edge{callToCart("old")}
	broken := preview(Evidence{Edges: old}, "")

	t.Run("it names the services that get a mode", func(t *testing.T) {
		if !slices.Equal(broken.ModeServices, []string{"shop/cart"}) {
			t.Errorf("services %q for the modes %q", broken.ModeServices, broken.Modes)
		}
	})
	t.Run("a refused edge does not break", func(t *testing.T) {
		refused := callToCart("old")
		refused.Decision.At = started
		if got := verdictChanges(preview(Evidence{Edges: []flow.Edge{refused}}, "")); got != "" {
			t.Error(got)
		}
	})
	t.Run("a namespace does not hide breaks outside it", func(t *testing.T) {
		if got := verdictChanges(preview(Evidence{Edges: old}, "bank")); got != "breaks shop/old" {
			t.Errorf("got %q", got)
		}
	})
	t.Run("the token covers the breaks", func(t *testing.T) {
		none := preview(Evidence{}, "").Token
		if harmless := preview(Evidence{Edges: []flow.Edge{callToCart("web")}}, "").Token; none != harmless || none == broken.Token {
			t.Errorf("tokens %s without edges, %s with an allowed one and %s with a broken one", none, harmless, broken.Token)
		}
	})
	t.Run("a quarantine changes the breaks but not the token", func(t *testing.T) {
		set, err := state.QuarantineSet("shop", "test")
		if err != nil {
			t.Fatal(err)
		}
		got := preview(Evidence{Edges: old, Quarantines: state.Quarantines{"old": set}}, "")
		if len(got.Breaks) > 0 || got.Token != broken.Token {
			t.Errorf("%q with token %s, want no break and %s", verdictChanges(got), got.Token, broken.Token)
		}
	})
	t.Run("only a denied dependency is a risk", func(t *testing.T) {
		unseen := []declared.Dependency{{Key: callToCart("web").Key, Reason: "declared"}, {Key: old[0].Key, Reason: "declared"}}
		if got := preview(Evidence{Unseen: unseen}, "").Risks; !slices.Equal(got, []string{unseen[1].String()}) {
			t.Errorf("risks %q", got)
		}
	})
	t.Run("only a newly enforced service must be ready", func(t *testing.T) {
		notReady := map[identity.Service]string{shopService("cart"): "too young", shopService("web"): "too young"}
		got := preview(Evidence{NotReady: notReady}, "").Warnings
		if len(got) != 1 || !strings.HasPrefix(got[0], "shop/cart is not ready") {
			t.Errorf("warnings %q", got)
		}
	})
}

func TestOpeningWarnings(t *testing.T) {
	for mode, want := range map[string][]string{"alert": nil, "enforce": {"ingress of shop/cart"}} {
		s := shopState(t, api.ApplyRequest{Files: cartAdmits("web"), Mode: mode})
		warnings, opened := OpeningWarnings(OfServices(planOf(t, s, api.ApplyRequest{Do: api.DoDelete, Files: cartAdmits("web")}), ""), s.View)
		if len(warnings) != 1 || !slices.Equal(opened, want) {
			t.Errorf("mode %s: a deletion warns %q and opens %q", mode, warnings, opened)
		}
		if warnings, _ := OpeningWarnings(OfServices(planOf(t, s, api.ApplyRequest{Files: cartAdmits("old")}), ""), s.View); warnings != nil {
			t.Errorf("mode %s: a change of peers warns %q", mode, warnings)
		}
	}
}

func TestVerdictOfEdge(t *testing.T) {
	held := callToCart("web")
	held.Held = "it is unusual"
	for want, tt := range map[string]struct {
		applied api.ApplyRequest
		edge    flow.Edge
	}{
		api.VerdictOpen:  {api.ApplyRequest{}, callToCart("old")},
		api.VerdictHeld:  {api.ApplyRequest{}, held},
		api.VerdictAllow: {api.ApplyRequest{Files: cartAdmits("web"), Mode: "enforce"}, callToCart("web")},
		api.VerdictAlert: {api.ApplyRequest{Files: cartAdmits("web"), Mode: "alert"}, callToCart("old")},
		api.VerdictDeny:  {api.ApplyRequest{Files: cartAdmits("web"), Mode: "enforce"}, callToCart("old")},
	} {
		s := shopState(t, tt.applied)
		world := s.World()
		if got := Verdict(&world, s.View, &tt.edge); got != want {
			t.Errorf("verdict %q, want %q", got, want)
		}
	}
}

// An edge to an address belongs to the workload that had the address then, in previews and in generated policies.
func TestLaterOwnerDoesNotInheritEdge(t *testing.T) {
	s := shopState(t, api.ApplyRequest{})
	p := planOf(t, s, api.ApplyRequest{Files: cartAdmits("web"), Mode: "enforce"})
	for last, inherited := range map[time.Time]bool{started.Add(-7 * 24 * time.Hour): false, started.Add(time.Minute): true} {
		e := callToCart("old")
		e.Server = flow.End{Addr: netip.MustParseAddr("10.0.0.1")}
		e.First = last
		e.Last = last
		edges := []flow.Edge{e}
		breaks := len(Of(p, &Evidence{View: s.View, Edges: edges}, "").Breaks) > 0
		generated := flow.Resolve(edges, s.View)[0].Server.Kind == identity.Pod
		if breaks != inherited || generated != inherited {
			t.Errorf("last used at %v: cart has it in the preview: %v, in the generator: %v; want %v", last, breaks, generated, inherited)
		}
	}
}
