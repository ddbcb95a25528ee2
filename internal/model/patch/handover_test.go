package patch

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// clusterWithDNS has web, db and cache in shop, and a resolver behind a Service with another target port.
func clusterWithDNS() *identity.View {
	ix := identity.NewIndex("n1")
	ix.SetNode(addrs("192.0.2.1"))
	ix.SetResolvers(addrs("10.96.0.10"))
	for i, name := range []string{"shop/web", "shop/db", "shop/cache", "kube-system/coredns"} {
		s, _ := identity.ParseService(name)
		labels := identity.Labels{"app": s.Name}
		if s.Name == "db" {
			labels["tier"] = "data"
		}
		ix.Upsert(identity.Workload{
			ID: name, Namespace: s.Namespace, Name: s.Name + "-1", Service: s, Source: identity.SourceInventory,
			Labels: labels, Addrs: addrs(fmt.Sprint("10.0.0.", i+2)),
		})
	}
	ix.SetServices([]identity.KubeService{
		{
			Namespace: "kube-system", Name: "kube-dns", Addrs: addrs("10.96.0.10"), Selector: identity.Labels{"app": "coredns"},
			Ports: []identity.ServicePort{{Protocol: identity.UDP, Port: 53, Target: 5353}, {Protocol: identity.TCP, Port: 53, Target: 5353}},
		},
		{
			Namespace: "default", Name: "kubernetes", Addrs: addrs("10.96.0.1"),
			Ports:     []identity.ServicePort{{Protocol: identity.TCP, Port: 443, Target: 6443}},
			Endpoints: []identity.Endpoint{{Addr: addrs("198.51.100.6")[0], Protocol: identity.TCP, Port: 6443}},
		},
	})
	return ix.View()
}

func podEnd(name string) flow.End {
	return flow.End{Kind: identity.Pod, Service: identity.Service{Namespace: "shop", Name: name}}
}

func learned(client, server flow.End, protocol identity.Protocol, port uint16) flow.Edge {
	return flow.Edge{Key: flow.Key{Client: client, Server: server, Protocol: protocol, Port: port}, AtClient: flow.Tally{Allowed: 1}}
}

var (
	webToDB   = learned(podEnd("web"), podEnd("db"), identity.TCP, 5432)
	cacheToDB = learned(podEnd("cache"), podEnd("db"), identity.TCP, 5432)
	webLookup = learned(podEnd("web"), flow.End{Kind: identity.Resolver}, identity.UDP, 53)
	webToName = learned(podEnd("web"), flow.End{Kind: identity.World, Name: "api.pay.example"}, identity.TCP, 443)
	webToHost = learned(podEnd("web"), flow.End{Kind: identity.World, Addr: addrs("203.0.113.5")[0]}, identity.TCP, 25)
	webToAPI  = learned(podEnd("web"), flow.End{Kind: identity.Network, Name: identity.APIServerName}, identity.TCP, 6443)
	webPing   = learned(podEnd("web"), podEnd("db"), identity.ICMP, 0)
	visitor   = learned(flow.End{Kind: identity.World, Addr: addrs("203.0.113.9")[0]}, podEnd("web"), identity.TCP, 80)
)

// inCluster returns a source whose policies are objects of the Kubernetes API.
func inCluster(t *testing.T, edges []flow.Edge, documents ...string) Source {
	source := sourceOf(t, clusterWithDNS(), documents...)
	byRef := map[state.PolicyRef]state.Policy{}
	for ref, p := range source.State.Policies.ByRef {
		p.From = state.SourceKubernetes
		byRef[ref] = p
	}
	var err error
	if source.State.Policies, err = state.NewPolicies(byRef, time.Now()); err != nil {
		t.Fatal(err)
	}
	source.Edges = edges
	return source
}

// patchOf returns the patch for a request, and the policies after it.
func patchOf(t *testing.T, s Source, r api.PatchRequest) (api.Patch, *policy.Set) {
	t.Helper()
	b, err := New(s, &r)
	if err != nil {
		t.Fatal(err)
	}
	p, err := b.Finish()
	if err != nil {
		t.Fatal(err)
	}
	return p, b.Writer.Result()
}

// wantAlone checks the verdict that another engine gives some edges.
func wantAlone(t *testing.T, set *policy.Set, want policy.Verdict, edges ...flow.Edge) {
	t.Helper()
	var list []policy.Policy
	for _, p := range set.Policies() {
		if p.Kind == policy.KindNetworkPolicy {
			list = append(list, *p)
		}
	}
	alone, err := policy.NewSet(list...)
	if err != nil {
		t.Fatal(err)
	}
	view := *clusterWithDNS()
	view.NoDNS = true
	for _, e := range edges {
		if got := alone.Evaluate(&view, connectionsOf(&view, &e, policy.Egress)[0]); got.Verdict != want {
			t.Errorf("%s: the NetworkPolicies alone %s it, want %s: %q", e.Key, got.Verdict, want, got.Reasons())
		}
	}
}

func strandedText(calls []api.StrandedCall) string {
	var lines []string
	for _, c := range calls {
		line := fmt.Sprintf("%s>%s:%d@%s=%s", c.Client, c.Server, c.Port, c.Service, c.Rule)
		lines = append(lines, strings.ReplaceAll(line, "shop/", ""))
	}
	slices.Sort(lines)
	return strings.Join(lines, " ")
}

func editedNames(p api.Patch) string {
	var names []string
	for _, e := range p.Edits {
		names = append(names, e.Kind+"/"+e.Name)
	}
	slices.Sort(names)
	return strings.Join(names, " ")
}

const (
	bothTypes = ", policyTypes: [Ingress, Egress]"
	webRules  = web + bothTypes + ", ingress: [{from: [{network: world}], ports: [{port: 80}]}], egress: [" +
		"{to: [{" + db + "}], ports: [{port: 5432}, {protocol: ICMP}]}, {to: [{dnsName: api.pay.example}], ports: [{port: 443}]}, " +
		"{to: [{ipBlock: {cidr: 203.0.113.5/32}}], ports: [{port: 25}]}, {to: [{apiServer: true}], ports: [{port: 6443}]}]"
	dbRules = db + bothTypes + ", ingress: [{" + fromWeb + ", ports: [{port: 5432}, {protocol: ICMP}]}]"
)

// narrowing returns the intent that takes all rules from the NetworkPolicy "wide", and gives web and db their own.
func narrowing(s Source) api.Rework {
	name := api.PolicyName{Kind: policy.KindNetworkPolicy, Namespace: "shop", Name: "wide"}
	intent := api.Rework{Remove: []api.Removal{{PolicyName: name, Permissions: reasons.Keys(reasons.Allowed(s.State.Policies.Set.Find(policy.Key(name))))}}}
	for service, rules := range map[string]string{"web": webRules, "db": dbRules} {
		text := native(service, rules)
		parsed, _ := policy.Parse(service, []byte(text))
		intent.Add = append(intent.Add, api.Addition{Service: "shop/" + service, YAML: text, Permissions: reasons.Keys(reasons.Allowed(&parsed[0]))})
	}
	return intent
}

func TestNarrowedNetworkPoliciesAllowLearnedCalls(t *testing.T) {
	wide := portable("wide", "podSelector: {}, ingress: [{}], egress: [{}]")
	edges := []flow.Edge{webToDB, cacheToDB, webLookup, webToName, webToHost, webToAPI, visitor}
	for name, existing := range map[string][]string{
		"without own policies": {wide},
		"with own policies":    {wide, native("web", webRules), native("db", dbRules)},
	} {
		t.Run(name, func(t *testing.T) {
			s := inCluster(t, edges, existing...)
			request := api.PatchRequest{Reworks: []api.Rework{narrowing(s)}, Kubernetes: true}
			p, after := patchOf(t, s, request)
			wantAlone(t, after, policy.Allow, webToDB, webLookup, webToHost, learned(webLookup.Client, webLookup.Server, identity.TCP, 53))
			wantAlone(t, after, policy.Deny, cacheToDB, webToName, visitor)

			const want = "203.0.113.9>web:80@web=none web>api.pay.example:443@web=none web>kube-apiserver:6443@web=none"
			if got := strandedText(p.Reworked[0].Stranded); got != want || len(p.Reworked[0].Policies) != len(p.Edits) {
				t.Errorf("got the stranded calls %q in %+v, want %q and all edits", got, p.Reworked[0], want)
			}

			// The added NetworkPolicies change the permissions of no service.
			view := s.State.View
			without := after.Without(policy.Key{Kind: policy.KindNetworkPolicy, Namespace: "shop", Name: "web-calls"},
				policy.Key{Kind: policy.KindNetworkPolicy, Namespace: "shop", Name: "db-calls"})
			wantAlone(t, without, policy.Deny, webToDB)
			for _, e := range edges {
				c := connectionsOf(view, &e, policy.Egress)[0]
				if got, want := after.Evaluate(view, c).Verdict, without.Evaluate(view, c).Verdict; got != want {
					t.Errorf("%s: got %s, want %s", e.Key, got, want)
				}
			}
		})
	}
}

func TestNarrowingWritesOnlyNeededNetworkPolicies(t *testing.T) {
	const open = ", ingress: [{}]"
	own := []string{native("web", webRules), native("db", dbRules)}
	for _, c := range []struct {
		name, wide, other string
		remove, onHost    bool
		want              string
	}{
		{name: "only the isolated direction", wide: "podSelector: {}" + open, want: "NetworkPolicy/db-calls NetworkPolicy/wide"},
		{name: "the service's own policy", wide: db + open, want: "NetworkPolicy/wide"},
		{name: "a tier of one service", wide: "podSelector: {matchLabels: {tier: data}}" + open, want: "NetworkPolicy/db-calls NetworkPolicy/wide"},
		{name: "none isolates afterwards", wide: "podSelector: {}" + open, remove: true, want: "NetworkPolicy/wide"},
		{name: "another still isolates", wide: "podSelector: {}" + open, other: "podSelector: {}", remove: true, want: "NetworkPolicy/db-calls NetworkPolicy/wide"},
		{name: "a host has no other engine", wide: "podSelector: {}" + open, onHost: true, want: "NetworkPolicy/wide"},
	} {
		t.Run(c.name, func(t *testing.T) {
			documents := append(slices.Clip(own), portable("wide", c.wide), native("cache", "podSelector: {matchLabels: {app: cache}}"))
			if c.other != "" {
				documents = append(documents, portable("other", c.other))
			}
			s := inCluster(t, []flow.Edge{webToDB, webLookup}, documents...)
			intent := narrowing(s)
			if c.remove {
				intent.Delete, intent.Remove = []api.PolicyName{intent.Remove[0].PolicyName}, nil
			}
			p, after := patchOf(t, s, api.PatchRequest{Reworks: []api.Rework{intent}, Kubernetes: !c.onHost})
			if got := editedNames(p); got != c.want {
				t.Errorf("got the edits %q and %+v, want %q", got, p.Reworked, c.want)
			}
			if !c.onHost {
				wantAlone(t, after, policy.Allow, webToDB, webLookup)
			}
		})
	}
}

func TestNarrowedPolicyKeepsCallsIfNoLabelsSelectTheService(t *testing.T) {
	ix := identity.NewIndex("n1")
	for i, labels := range []identity.Labels{{"app": "web"}, {"role": "primary"}, {"role": "replica"}} {
		name := []string{"web", "db", "db"}[i]
		ix.Upsert(identity.Workload{
			ID: fmt.Sprint(name, i), Namespace: "shop", Name: fmt.Sprint(name, "-", i), Service: podEnd(name).Service,
			Source: identity.SourceInventory, Labels: labels, Addrs: addrs(fmt.Sprint("10.0.0.", i+2)),
		})
	}
	const roles = "podSelector: {matchExpressions: [{key: role, operator: In, values: [primary, replica]}]}"
	own := native("db", roles+", ingress: [{"+fromWeb+", ports: [{port: 5432}]}]")
	s := inCluster(t, []flow.Edge{webToDB}, portable("wide", roles+", ingress: [{}]"), own)
	s.State = (&state.State{View: ix.View()}).With(s.State.Policies, s.State.Modes)

	intent := narrowing(s)
	parsed, _ := policy.Parse("db", []byte(own))
	intent.Add = []api.Addition{{Service: "shop/db", YAML: own, Permissions: reasons.Keys(reasons.Allowed(&parsed[0]))}}
	p, after := patchOf(t, s, api.PatchRequest{Reworks: []api.Rework{intent}, Kubernetes: true})
	wide := after.Find(policy.Key{Kind: policy.KindNetworkPolicy, Namespace: "shop", Name: "wide"})
	if got := strandedText(p.Reworked[0].Stranded); got != "" || len(wide.Spec.Ingress) != 1 {
		t.Errorf("got the stranded calls %q and the rules %+v, want only a rule for web", got, wide.Spec.Ingress)
	}
}

func TestHandoverWritesMissingPolicies(t *testing.T) {
	edges := []flow.Edge{webToDB, cacheToDB, webLookup, webToName, webToHost, webToAPI, webPing, visitor}
	documents := []string{portable("emptied", "podSelector: {}"+bothTypes), native("web", webRules), native("db", dbRules)}
	request := api.PatchRequest{Handover: "*", Kubernetes: true}
	p, after := patchOf(t, inCluster(t, edges, documents...), request)

	const ping = "web>db:0@db=none web>db:0@web=none"
	const want = "203.0.113.9>web:80@web=wider web>203.0.113.5:25@web=exact web>api.pay.example:443@web=wider " + ping +
		" web>db:5432@db=exact web>db:5432@web=exact web>dns:53@web=exact web>kube-apiserver:6443@web=wider"
	if got := strandedText(p.Stranded); got != want {
		t.Errorf("got the calls\n%s\nwant\n%s", got, want)
	}
	if got, want := editedNames(p), "NetworkPolicy/db-calls NetworkPolicy/web-calls"; got != want {
		t.Errorf("got the edits %q, want %q", got, want)
	}
	nextVisitor := visitor
	nextVisitor.Client.Addr = addrs("198.51.100.77")[0]
	wantAlone(t, after, policy.Allow, webToDB, webLookup, webToName, webToHost, webToAPI, visitor, nextVisitor)
	wantAlone(t, after, policy.Deny, cacheToDB)

	for _, e := range p.Edits {
		documents = append(documents, e.After)
	}
	if again, _ := patchOf(t, inCluster(t, edges, documents...), request); len(again.Edits) > 0 || strandedText(again.Stranded) != ping {
		t.Errorf("once applied: got the edits %q and the calls %q, want only %q", editedNames(again), strandedText(again.Stranded), ping)
	}

	request.Handover = "bank"
	if other, _ := patchOf(t, inCluster(t, edges, documents[:3]...), request); len(other.Edits)+len(other.Stranded) > 0 {
		t.Errorf("for another namespace: got %+v, want nothing", other)
	}
}

func TestHandoverListsACallWithinAServiceOnce(t *testing.T) {
	replication := learned(podEnd("db"), podEnd("db"), identity.TCP, 5432)
	replication.Clients.Items = []flow.Seen[flow.Member]{{What: flow.Member{Name: "db-2"}}}
	replication.Servers.Items = []flow.Seen[flow.Member]{{What: flow.Member{Name: "db-1"}}}
	rules := db + bothTypes + ", ingress: [{from: [{" + db + "}]}], egress: [{to: [{" + db + "}]}]"
	s := inCluster(t, []flow.Edge{replication}, portable("emptied", "podSelector: {}"+bothTypes), native("db", rules))
	p, after := patchOf(t, s, api.PatchRequest{Handover: "shop", Kubernetes: true})
	if got, want := strandedText(p.Stranded), "db>db:5432@db=exact"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	wantAlone(t, after, policy.Allow, replication)
}

func TestHandoverSelectsAServiceWhoseLabelHasChanged(t *testing.T) {
	const exact, stranded = "web>db:5432@db=exact web>db:5432@web=exact", "web>db:5432@db=wider web>db:5432@web=none"
	for _, tt := range []struct {
		service, app string // of a further pod
		last, want   string // last is the label of the current release
	}{
		{"cache", "cache", "web", exact},
		{"cache", "web", "web", stranded},
		{"web", "web-canary", "web", stranded},
		{"cache", "cache", "web-v3", stranded},
	} {
		ix := identity.NewIndex("n1")
		run := func(id, service, app string, host int) {
			ix.Upsert(identity.Workload{
				ID: id, Namespace: "shop", Name: id, Service: podEnd(service).Service, Source: identity.SourceInventory,
				Labels: identity.Labels{"app": app, "tier": "all"}, Addrs: addrs(fmt.Sprint("10.0.0.", host)),
			})
		}
		run("db-1", "db", "db", 3)
		run("x-1", tt.service, tt.app, 4)
		for i, app := range []string{"web", "typo", tt.last} {
			ix.Withdraw(fmt.Sprint("web-", i-1), identity.SourceInventory)
			run(fmt.Sprint("web-", i), "web", app, 2)
		}

		const everything = "podSelector: {}" + bothTypes
		open := native("open", everything+", ingress: [{from: [{podSelector: {}}]}], egress: [{to: [{podSelector: {}}]}]")
		s := inCluster(t, []flow.Edge{webToDB}, portable("emptied", everything), open)
		s.State = (&state.State{View: ix.View()}).With(s.State.Policies, s.State.Modes)
		p, after := patchOf(t, s, api.PatchRequest{Handover: "shop", Kubernetes: true})
		if got := strandedText(p.Stranded); got != tt.want {
			t.Errorf("app=%s beside a pod of %s with app=%s: got %q, want %q", tt.last, tt.service, tt.app, got, tt.want)
		}
		if tt.want == exact {
			wantAlone(t, after, policy.Allow, webToDB)
			wantAlone(t, after, policy.Deny, cacheToDB)
		}
	}
}

func TestHandoverCopiesNoRuleWithoutItsException(t *testing.T) {
	s := inCluster(t, []flow.Edge{webToDB, cacheToDB}, portable("emptied", "podSelector: {}"),
		native("db", db+", ingress: [{from: [{podSelector: {}}]}]"),
		native("no-cache", db+", priority: 100, ingress: [{action: Deny, from: [{podSelector: {matchLabels: {app: cache}}}]}]"))
	_, after := patchOf(t, s, api.PatchRequest{Handover: "shop", Kubernetes: true})
	wantAlone(t, after, policy.Allow, webToDB)
	wantAlone(t, after, policy.Deny, cacheToDB)
}

func TestHandoverNamesShadows(t *testing.T) {
	s := inCluster(t, nil, portable("closed, annotations: {bulkhead.dev/mode: shadow}", "podSelector: {}"))
	if p, _ := patchOf(t, s, api.PatchRequest{Handover: "*", Kubernetes: true}); len(p.Obstacles) != 1 || !strings.Contains(p.Obstacles[0], "shop/closed") {
		t.Errorf("got the obstacles %q, want one for the shadow", p.Obstacles)
	}
}

func TestHandoverNamesCallsThatPassByMode(t *testing.T) {
	for mode, want := range map[policy.Mode]int{policy.Learn: 1, policy.AlertMode: 1, policy.Enforce: 0} {
		s := inCluster(t, []flow.Edge{webToDB}, portable("closed", "podSelector: {}"+bothTypes))
		s.State.Modes = state.NewModes(state.Config{Default: mode}, nil)
		if p, _ := patchOf(t, s, api.PatchRequest{Handover: "*", Kubernetes: true}); len(p.Obstacles) != want || len(p.Edits) > 0 {
			t.Errorf("%s: got the obstacles %q and %d edits, want %d and none", mode, p.Obstacles, len(p.Edits), want)
		}
	}
}
