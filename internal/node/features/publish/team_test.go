package publish_test

import (
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// These tests compare the answers of package team with those of the daemon.

func shopPolicy(name, spec string) string {
	return fmt.Sprintf("apiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata: {namespace: shop, name: %s}\nspec: %s\n", name, spec)
}

func previewRequest(text string) api.ApplyRequest {
	return api.ApplyRequest{Kubernetes: true, Files: []api.File{{Name: "new.yaml", Data: text}}}
}

func TestTeamSeesItsPartOfTheGraph(t *testing.T) {
	c := newCluster(t)
	c.runShop()
	c.publish()
	want, err := c.Query.Graph(t.Context())
	c.check(err)
	want.Edges = slices.DeleteFunc(want.Edges, func(e api.Edge) bool { return !strings.Contains(e.Client+e.Server, "shop/") })
	got, err := c.team("shop").Graph(t.Context())
	c.check(err)
	if diff := cmp.Diff(want.Edges, got.Edges); diff != "" || len(got.Edges) != 11 {
		t.Errorf("%d edges (-daemon +team):\n%s", len(got.Edges), diff)
	}
	for _, n := range got.Nodes {
		if !slices.ContainsFunc(want.Nodes, func(o api.GraphNode) bool { o.Protection = api.Protection{}; return cmp.Equal(o, n) }) {
			t.Errorf("the daemon has no node %+v", n)
		}
	}
	for name, text := range c.objects("shop") {
		if i := strings.Index(text, "secret"); i >= 0 {
			t.Errorf("object %s reveals an unrelated name: %s", name, text[max(0, i-200):i+6])
		}
	}

	covered := false
	scope := api.Scope{Node: api.AllNodes, Report: func(api.Coverage) { covered = true }}
	flows, err := c.team("shop").Flows(api.WithScope(t.Context(), scope), api.FlowQuery{Verdict: "deny"})
	if err != nil || !covered {
		t.Errorf("flows of all nodes: coverage reported: %v, error %v", covered, err)
	}
	var denials []string
	for _, f := range flows {
		denials = append(denials, f.Client+" "+f.Server+": "+f.Rule)
	}
	if diff := cmp.Diff([]string{
		"shop/db 198.51.100.66: platform egress[0], which administrators manage, denies it",
		"shop/web billing/pay-stable: the policies of billing/pay-stable deny it; ask the owners of namespace billing",
	}, denials); diff != "" {
		t.Error(diff)
	}
}

func TestTeamSeesIdleServices(t *testing.T) {
	c := newCluster(t)
	c.runShop()
	c.pod("shop/idle")
	c.publish()
	modes, err := c.team("shop").Modes(t.Context())
	c.check(err)
	if !slices.ContainsFunc(modes, func(m api.ServiceMode) bool { return m.Service == "shop/idle" && m.Workloads == 1 }) {
		t.Errorf("got %+v, want the service without calls", modes)
	}
}

func TestTeamGeneratesTheSamePolicies(t *testing.T) {
	c := newCluster(t)
	c.runShop()
	c.publish()
	withoutSummary := func(text string) string { return text[:strings.LastIndex(text, "---")] }
	for _, r := range []api.GenerateRequest{
		{Namespace: "shop"}, {Namespace: "billing"}, {Namespace: "shop", ObservedOnly: true}, {Namespace: "shop", OpenSilent: true},
		{Service: "shop/api-blue", Format: "kubernetes"},
	} {
		want, err := c.Query.Generate(t.Context(), r)
		c.check(err)
		got, err := c.team("").GenerateWith(t.Context(), r)
		c.check(err)
		if diff := cmp.Diff(withoutSummary(want), withoutSummary(got)); diff != "" || !strings.Contains(got, "podSelector") {
			t.Errorf("%+v (-daemon +team):\n%s", r, diff)
		}
	}
	got, err := c.team("shop").GenerateWith(t.Context(), api.GenerateRequest{Format: "kubernetes"})
	if err != nil || !strings.Contains(got, "ingress of shop/db: the addresses of all nodes are not published") {
		t.Errorf("a rule for some nodes' addresses is not reported (%v):\n%s", err, got)
	}
}

func TestTeamPreviewsLikeTheDaemon(t *testing.T) {
	c := newCluster(t)
	c.runShop()
	generated, err := c.Query.Generate(t.Context(), api.GenerateRequest{Namespace: "shop"})
	c.check(err)
	summary := func(p api.Preview) (out []string) {
		for verb, rows := range map[string][]api.PreviewRow{"breaks": p.Breaks, "denies": p.Denies, "opens": p.Opens} {
			for _, r := range rows {
				out = append(out, fmt.Sprint(verb, " ", r.Client, " ", r.Server, " ", r.Port, " ", r.Rule))
			}
		}
		out = slices.Concat(out, p.Created, p.Removed, p.Unused, p.Risks, p.Incomplete, p.Opened, []string{fmt.Sprint(len(p.Unknown), p.Enforced)})
		slices.Sort(out)
		return out
	}
	requests := []api.ApplyRequest{
		previewRequest(generated),
		previewRequest(shopPolicy("closed", "{podSelector: {}, policyTypes: [Ingress, Egress]}")),
		previewRequest(shopPolicy("open", "{podSelector: {}, ingress: [{}], egress: [{}]}")),
		previewRequest(shopPolicy("deny", "{podSelector: {}, ingress: [{action: Deny, ports: [{port: http}]}, {}]}")),
		previewRequest(shopPolicy("db", "{podSelector: {matchLabels: {app: db}}, ingress: [{from: [{nodes: {}}]}]}")),
		previewRequest(shopPolicy("peers", "{podSelector: {}, egress: [{to: [{service: {namespace: billing, name: pay}}, {network: world}]}], "+
			"ingress: [{from: [{namespaceSelector: {matchLabels: {team: billing}}}]}]}")),
	}
	for _, state := range []string{"without policies", "with generated policies"} {
		c.publish()
		for i, r := range requests {
			want, err := c.Query.Preview(t.Context(), r)
			c.check(err)
			got, err := c.team("").Preview(t.Context(), r)
			c.check(err)
			if diff := cmp.Diff(summary(want), summary(got)); diff != "" {
				t.Errorf("%s, request %d (-daemon +team):\n%s", state, i, diff)
			}
		}
		c.applyPolicies(generated)
		requests = append(requests, api.ApplyRequest{Kubernetes: true, Do: api.DoDelete, Names: []api.PolicyName{{Kind: "Policy", Namespace: "shop", Name: "db"}}})
	}
	rows := func(list []api.Policy, err error) (out []string) {
		c.check(err)
		for _, p := range list {
			if p.Namespace == "shop" {
				out = append(out, fmt.Sprint(p.Kind, p.Name, p.Mode, p.Types))
			}
		}
		return out
	}
	if diff := cmp.Diff(rows(c.Query.Policies(t.Context())), rows(c.team("shop").Policies(t.Context()))); diff != "" {
		t.Errorf("policies (-daemon +team):\n%s", diff)
	}
	if p, err := c.team("").Preview(t.Context(), requests[0]); err != nil || len(p.Changed) > 0 {
		t.Errorf("applied policies count as changed: %v, %v", p.Changed, err)
	}
}

func TestPreviewNamesWhatItLacks(t *testing.T) {
	c := newCluster(t)
	c.runShop()
	expect := func(spec, want string) {
		t.Helper()
		p, err := c.team("shop").Preview(t.Context(), previewRequest(shopPolicy("p", spec)))
		if got := strings.Join(p.Incomplete, "\n"); err != nil || !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("incomplete: %q, error %v; want %q", got, err, want)
		}
	}
	const plain = "{podSelector: {}}"
	expect(plain, "the age of the published connections is unknown")
	c.publish()
	expect(plain, "")
	expect("{podSelector: {}, egress: [{to: [{addressGroup: partners}]}]}", "uses AddressGroup partners")
	c.advance(time.Hour / 2)
	expect(plain, "stale: no daemon has updated them for 30m0s")

	c.connect("shop/web", "shop/db", 5432, policy.Allow)
	c.server.Refuse("ServiceGraph", http.StatusForbidden)
	if err := c.Publisher.Round(t.Context()); err == nil {
		t.Error("a refused write is not reported")
	}
	c.server.Refuse("ServiceGraph", 0)
	expect(plain, "recent changes in namespace shop are not published yet")
	c.advance(time.Minute)
	c.publish()
	expect(plain, "")

	c.server.Apply(t, `{"kind": "Pod", "metadata": {"namespace": "secret", "name": "p"}, "spec": {"nodeName": "node2"}, "status": {"podIP": "10.89.0.1", "podIPs": [{"ip": "10.89.0.1"}]}}`)
	c.await(func() bool { return c.Index.Find("secret", "p") != nil })
	c.advance(time.Minute)
	c.publish()
	expect(plain, "some nodes did not report")
}

func TestTeamErrors(t *testing.T) {
	c := newCluster(t)
	ctx, shop := t.Context(), c.team("shop")
	errorOf := func(_ any, err error) error { return err }
	mixed := shopPolicy("a", "{podSelector: {}}") + "---\n" + strings.Replace(shopPolicy("b", "{podSelector: {}}"), "shop", "billing", 1)
	errs := map[string]error{
		"use --namespace":                    errorOf(c.team("").Graph(ctx)),
		"is not the name of a namespace":     errorOf(c.team("../x").Graph(ctx)),
		"these commands work without them":   errorOf(shop.Status(ctx)),
		"pods is forbidden":                  errorOf(shop.SetMode(ctx, api.ServiceMode{Service: "*", Mode: "learn"})),
		"only cluster administrators":        errorOf(shop.Preview(ctx, api.ApplyRequest{ModeLabels: []api.ModeLabel{{Namespace: "shop", Mode: "learn"}}})),
		"it cannot include Policy billing/b": errorOf(shop.Preview(ctx, previewRequest(mixed))),
		"new.yaml:4":                         errorOf(shop.Preview(ctx, previewRequest(shopPolicy("a", "{podSelectr: {}}")))),
		"use --watch":                        shop.FollowFlows(ctx, api.FlowQuery{}, nil),
	}
	for status, want := range map[int]string{http.StatusForbidden: "ask for its role view", http.StatusNotFound: "needs a newer chart"} {
		c.server.Refuse("ServiceGraph", status)
		errs[want] = errorOf(shop.Graph(ctx))
	}
	for want, err := range errs {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want %q", err, want)
		}
	}
}

// TestTeamAnswersQuestions verifies that a team gets the daemon's questions, and that its policy records the answer for both.
func TestTeamAnswersQuestions(t *testing.T) {
	const published = "published:shop/web:TCP/8080"
	c := newCluster(t)
	c.runShop()
	c.publish()
	check := func(r api.ProposalRequest, answer string) api.Proposal {
		t.Helper()
		want, err := c.Query.Propose(t.Context(), r)
		c.check(err)
		got, err := c.team("shop").Propose(t.Context(), r)
		c.check(err)
		if diff := cmp.Diff(want.Questions, got.Questions); diff != "" {
			t.Errorf("(-daemon +team):\n%s", diff)
		}
		if !slices.ContainsFunc(got.Questions, func(q api.Question) bool { return q.ID == published && q.Answer == answer }) {
			t.Errorf("want the answer %q in %+v", answer, got.Questions)
		}
		return got
	}
	check(api.ProposalRequest{Namespace: "shop"}, "")
	answered := check(api.ProposalRequest{Namespace: "shop", Answers: map[string]string{published: "outside"}}, "outside")
	c.applyPolicies(answered.YAML)
	check(api.ProposalRequest{Namespace: "shop"}, "outside")
}

// TestTeamKnowsOwnResolvers verifies that a preview allows lookups only at a workload's own resolver, also after it has ended.
func TestTeamKnowsOwnResolvers(t *testing.T) {
	c := newCluster(t)
	for service, resolver := range map[string]string{"shop/web": "198.51.100.1", "shop/job": "198.51.100.2", "secret/secret": "198.51.100.3"} {
		c.pod(service)
		w := *c.Index.View().Workload(service)
		w.Resolvers = []netip.Addr{netip.MustParseAddr(resolver)}
		c.Index.Upsert(w)
	}
	for _, client := range []string{"shop/web", "shop/job"} {
		for _, server := range []string{"198.51.100.1", "198.51.100.2", "198.51.100.3"} {
			c.connect(client, server, 53, policy.Allow)
		}
	}
	c.Index.Withdraw("shop/job", identity.SourceCNI)
	c.publish()
	request := previewRequest(shopPolicy("closed", "{podSelector: {}, policyTypes: [Egress]}"))
	want := []string{"shop/job 198.51.100.1", "shop/job 198.51.100.3", "shop/web 198.51.100.2", "shop/web 198.51.100.3"}
	check := func(p api.Preview, err error) {
		t.Helper()
		var got []string
		for _, r := range p.Breaks {
			got = append(got, r.Client+" "+r.Server)
		}
		if slices.Sort(got); err != nil || !slices.Equal(got, want) || len(p.Unknown) > 0 {
			t.Errorf("breaks %v, unknown %v, error %v", got, p.Unknown, err)
		}
	}
	check(c.Query.Preview(t.Context(), request))
	check(c.team("shop").Preview(t.Context(), request))
}

// TestTeamInfersNodePortClients verifies that a server admits the pod that called its node port on another node.
func TestTeamInfersNodePortClients(t *testing.T) {
	c := newCluster(t)
	c.server.Apply(t, `{kind: Service, metadata: {namespace: shop, name: web},
  spec: {type: NodePort, clusterIP: 10.96.0.21, selector: {app: web}, ports: [{port: 8080, nodePort: 30080}]}}`)
	c.await(func() bool {
		return c.Index.View().KubeService(identity.Service{Namespace: "shop", Name: "web"}) != nil
	})
	c.pod("shop/web")
	c.pod("billing/worker")
	c.connect("billing/worker", "192.0.2.2", 30080, policy.Allow)
	c.connect("192.0.2.2", "shop/web", 8080, policy.Allow)
	c.publish()
	request := api.ProposalRequest{Namespace: "shop"}
	want, err := c.Query.Propose(t.Context(), request)
	c.check(err)
	got, err := c.team("shop").Propose(t.Context(), request)
	c.check(err)
	if !strings.Contains(want.YAML, "app: worker") || !strings.Contains(got.YAML, "app: worker") {
		t.Errorf("daemon:\n%s\nteam:\n%s", want.YAML, got.YAML)
	}

	// Its question lacks the pods of a missing node, whatever their namespace.
	lacksPods := func(p api.Proposal, err error) bool {
		c.check(err)
		return slices.ContainsFunc(p.Questions, func(q api.Question) bool { return q.Unreported })
	}
	if lacksPods(want, nil) || lacksPods(got, nil) {
		t.Error("a question lacks pods although no node is missing")
	}
	c.server.Apply(t, `{kind: Pod, metadata: {namespace: secret, name: p}, spec: {nodeName: node2}, status: {podIP: 10.89.0.1, podIPs: [{ip: 10.89.0.1}]}}`)
	c.await(func() bool { return c.Index.Find("secret", "p") != nil })
	c.advance(time.Minute)
	c.publish()
	if daemon, team := lacksPods(c.Query.Propose(t.Context(), request)), lacksPods(c.team("shop").Propose(t.Context(), request)); !daemon || !team {
		t.Errorf("the daemon's question lacks pods: %t, the team's: %t; want both", daemon, team)
	}
}
