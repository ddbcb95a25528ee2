package publish_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/trial"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestTeamSeesTheCallsOfATrial(t *testing.T) {
	for _, byAdministrator := range []bool{false, true} {
		c := newCluster(t)
		c.pod("shop/web")
		c.pod("shop/db")
		c.applyPolicies(shopPolicy("closed", "{podSelector: {}, policyTypes: [Ingress, Egress]}"))
		c.connect("shop/web", "shop/db", 8080, policy.Deny)
		c.connect("shop/web", "shop/db", 22, policy.Deny) // only before the trial
		web := identity.Service{Namespace: "shop", Name: "web"}
		text, err := policy.MarshalAll(trial.Trial{Service: web, Until: c.clock().Add(time.Hour), ClusterWide: byAdministrator}.Policies())
		c.check(err)
		c.applyPolicies(string(text))
		c.connect("shop/web", "shop/db", 8080, policy.Allow)
		c.publish()

		review, err := c.team("shop").Review(t.Context())
		if want := []string{"shop/web", "shop/db"}; len(review.Held) != 1 || !slices.Equal(review.Held[0].DeniedBy, want) {
			t.Errorf("trial of an administrator: %t: got %+v, %v; want one call that %s deny", byAdministrator, review, err, want)
		}
		if len(review.Denied) != 1 || review.Denied[0].Port != 22 {
			t.Errorf("trial of an administrator: %t: got the denials %+v, want port 22", byAdministrator, review.Denied)
		}
	}
}

func TestTeamSeesChangedRoutes(t *testing.T) {
	c := newCluster(t)
	c.pod("billing/proxy")
	c.pod("shop/api-blue", "app=api", "track=blue") // it has had no call
	c.applyPolicies(shopPolicy("closed", "{podSelector: {}}"))
	c.server.Apply(t, "kind: IngressClass\nmetadata: {name: proxy, annotations: {bulkhead.dev/route-client: billing/proxy}}")
	c.publish()

	for _, step := range []struct {
		class  string
		routes int
	}{{"proxy", 1}, {"other", 0}} {
		c.server.Apply(t, "kind: Ingress\nmetadata: {name: site, namespace: shop}\n"+
			"spec: {ingressClassName: "+step.class+", defaultBackend: {service: {name: api, port: {number: 80}}}}")
		_, err := c.Inventory.CurrentRoutes(t.Context()) // its cache does not follow the clock of the test
		c.check(err)
		c.advance(30 * time.Second)
		c.publish()

		got, err := c.team("shop").Routes(t.Context())
		if len(got.Routes) != step.routes {
			t.Fatalf("class %s: got %+v, %v; want %d routes", step.class, got, err, step.routes)
		}
		for _, r := range got.Routes {
			b := r.Backends[0]
			call := api.Connection{Client: r.Controller, Server: b.Server, Protocol: b.Protocol, Port: b.Port}
			p, err := c.team("shop").Patch(t.Context(), api.PatchRequest{Routes: []api.Connection{call}})
			if !b.Denied || len(p.Edits) != 1 || len(p.Obstacles) > 0 {
				t.Errorf("got %+v and the patch %+v, %v; want a denied backend and one edit", b, p, err)
			}
		}
	}
}

func TestTeamSeesTheAgeOfAnExplanation(t *testing.T) {
	c := newCluster(t)
	c.runShop()
	c.publish()
	c.advance(40 * time.Second)
	r := api.ExplainRequest{Client: "shop/web", Server: "billing/pay-stable", Protocol: "TCP", Port: 8443}
	x, err := c.team("shop").Explain(t.Context(), r)
	if want := "in the last 40s may be missing"; !strings.Contains(strings.Join(x.Notes, "\n"), want) {
		t.Errorf("got the notes %q, %v; want %q", x.Notes, err, want)
	}
}

func TestTeamExplainsLikeTheDaemon(t *testing.T) {
	c := newCluster(t)
	c.runShop()
	c.applyPolicies(shopPolicy("db", "{podSelector: {matchLabels: {app: db}}, ingress: [{ports: [{port: 5432}]}]}"))
	c.publish()
	for r, recorded := range map[api.ExplainRequest]bool{
		{Client: "shop/api-blue", Server: "shop/db", Port: 5432}:         true,
		{Client: "billing/scraper", Server: "shop/db", PortName: "http"}: true,
		{Client: "shop/web", Server: "billing/pay-stable", Port: 8443}:   true,
		{Client: "shop/db", Server: "198.51.100.66", Port: 443}:          true,
		{Client: "shop/db", Server: "billing/pay-stable", Port: 8443}:    false,
	} {
		r.Protocol = "TCP"
		want, err := c.Query.Explain(t.Context(), r)
		c.check(err)
		got, err := c.team("shop").Explain(t.Context(), r)
		if err != nil || got.Unconfirmed == recorded || (recorded && got.Policy != want.Policy) {
			t.Errorf("%+v: got %+v, %v; want %s, confirmed: %t", r, got, err, want.Policy, recorded)
		}
	}
}

func TestTeamCannotWeakenAMode(t *testing.T) {
	c := newCluster(t) // its default mode is enforce
	c.runShop()
	c.publish()
	text := strings.Replace(shopPolicy("a", "{podSelector: {}}"), "name: a", "name: a, annotations: {bulkhead.dev/workload-mode: alert}", 1)
	if p, err := c.team("shop").Preview(t.Context(), previewRequest(text)); err != nil || len(p.Modes) > 0 || !p.Enforced {
		t.Errorf("got the preview %+v, %v; want unchanged modes", p, err)
	}
	c.applyPolicies(text)
	if got := c.Desired.Snapshot().Modes.Of(identity.Service{Namespace: "shop", Name: "db"}); got != policy.Enforce {
		t.Errorf("got mode %s, want enforce", got)
	}
}

func TestTeamWritesOnlyItsOwnEnd(t *testing.T) {
	c := newCluster(t)
	c.runShop()
	c.applyPolicies(shopPolicy("closed", "{podSelector: {}, policyTypes: [Ingress, Egress]}"))
	c.publish()
	for call, want := range map[api.Connection]string{
		{Client: "shop/web", Server: "shop/db", Port: 5432}:            "",
		{Client: "billing/scraper", Server: "shop/db", Port: 8080}:     "",
		{Client: "shop/web", Server: "billing/pay-stable", Port: 8443}: "stays denied until the owner of namespace billing runs",
		{Client: "shop/web", Server: "mail/relay", Port: 25}:           "it is unknown whether namespace mail allows it",
		{Client: "shop/db", Server: "198.51.100.66", Port: 443}:        "which administrators manage, denies it",
	} {
		p, err := c.team("shop").Patch(t.Context(), api.PatchRequest{Calls: []api.Call{{Connection: call}}})
		got := strings.Join(slices.Concat(p.Obstacles, p.Notes), "\n")
		if err != nil || !strings.Contains(got, want) || (want == "" && got != "") {
			t.Errorf("%v: got %q, %v; want %q", call, got, err, want)
		}
		hasCaveat := slices.ContainsFunc(p.Effect.Changes, func(c api.PermissionChange) bool { return c.DeniedByPeer != "" })
		if hasCaveat != strings.Contains(want, "until the owner") {
			t.Errorf("%v: got the effect %+v, want a caveat exactly if the other end denies the call", call, p.Effect)
		}
		if len(p.Edits) == 0 || slices.ContainsFunc(p.Edits, func(e api.PolicyText) bool { return e.Namespace != "shop" }) {
			t.Errorf("%v: got the edits %+v, want some, and only in shop", call, p.Edits)
		}
	}
}

func TestTeamIsToldWhatMayOverrideItsChange(t *testing.T) {
	c := newCluster(t)
	c.pod("shop/web")
	c.pod("shop/db")
	c.connect("shop/web", "shop/db", 8080, policy.Allow)
	c.publish()
	for call, want := range map[api.Connection]bool{
		{Client: "shop/web", Server: "shop/db", Port: 8080}: false,
		{Client: "shop/web", Server: "shop/db", Port: 81}:   true,
		{Client: "shop/web", Server: "world", Port: 443}:    true,
	} {
		for _, deny := range []bool{false, true} {
			p, err := c.team("shop").Patch(t.Context(), api.PatchRequest{Calls: []api.Call{{Connection: call}}, Deny: deny})
			if err != nil || p.Effect.Overridable != want {
				t.Errorf("%v, deny: %t: got %+v, %v; want overridable: %t", call, deny, p.Effect, err, want)
			}
		}
	}

	closed := previewRequest(shopPolicy("closed", "{podSelector: {}, policyTypes: [Ingress]}"))
	ofTeam, err := c.team("shop").Preview(t.Context(), closed)
	c.check(err)
	ofDaemon, err := c.Query.Preview(t.Context(), closed)
	c.check(err)
	if !ofTeam.Effect.Overridable || ofDaemon.Effect.Overridable {
		t.Errorf("got %+v for a team and %+v from a daemon, want only the first to be overridable", ofTeam.Effect, ofDaemon.Effect)
	}
}

func TestTeamAllowsUnderAClusterWideDefaultDeny(t *testing.T) {
	c := newCluster(t)
	c.pod("shop/web")
	c.pod("shop/db")
	c.applyPolicies("apiVersion: bulkhead.dev/v1alpha1\nkind: GlobalPolicy\nmetadata: {name: closed}\n" +
		"spec: {namespaceSelector: {}, podSelector: {}, policyTypes: [Ingress, Egress]}\n")
	c.connect("shop/web", "shop/db", 8080, policy.Deny)
	c.publish()

	call := api.Connection{Client: "shop/web", Server: "shop/db", Port: 8080}
	p, err := c.team("shop").Patch(t.Context(), api.PatchRequest{Calls: []api.Call{{Connection: call}}})
	c.check(err)
	for _, e := range p.Edits {
		c.applyPolicies(e.After)
	}
	x, err := c.Query.Explain(t.Context(), api.ExplainRequest{Client: call.Client, Server: call.Server, Protocol: "TCP", Port: call.Port})
	if x.Policy != "allow" || len(p.Obstacles) > 0 {
		t.Errorf("got %s, %v after the patch %+v; want allow", x.Policy, err, p)
	}
}

// A new publisher surveys the cluster while the pods of a replaced node have not started again.
func TestTeamAdmitsTheAPIServerToAWebhook(t *testing.T) {
	c := newCluster(t)
	c.server.Apply(t, "kind: ValidatingWebhookConfiguration\nmetadata: {name: api}\n"+
		"webhooks: [{clientConfig: {service: {namespace: shop, name: api, port: 80}}}]")
	c.pod("shop/web")
	c.publish()

	c.pod("shop/api-blue", "app=api", "track=blue")
	c.connect("shop/api-blue", "shop/web", 8080, policy.Allow)
	c.advance(time.Second) // the next survey is not due
	c.publish()
	if got, err := c.team("shop").Propose(t.Context(), api.ProposalRequest{Namespace: "shop"}); !strings.Contains(got.YAML, "apiServer: true") {
		t.Errorf("got %v and\n%s\nwant a rule for the API server", err, got.YAML)
	}
}

func TestTeamAdmitsTheAgentsOfTheAPIServer(t *testing.T) {
	t.Run("running", func(t *testing.T) { testTeamAdmitsAgent(t, true) })
	t.Run("between two pods", func(t *testing.T) { testTeamAdmitsAgent(t, false) })
}

func testTeamAdmitsAgent(t *testing.T, runs bool) {
	c := newCluster(t)
	c.pod("shop/hook")
	c.pod("kube-system/agent", "k8s-app=konnectivity-agent")
	if !runs {
		c.Index.Withdraw("kube-system/agent", identity.SourceCNI)
	}
	c.Index.SetService(identity.Service{Namespace: "default", Name: "kubernetes"}, &identity.KubeService{
		Namespace: "default", Name: "kubernetes",
		Endpoints: []identity.Endpoint{{Addr: netip.MustParseAddr("192.0.2.10"), Protocol: identity.TCP, Port: 443}},
	})
	c.connect("192.0.2.10", "shop/hook", 8080, policy.Allow)
	c.publish()

	got, err := c.team("shop").Propose(t.Context(), api.ProposalRequest{Namespace: "shop"})
	if !strings.Contains(got.YAML, "apiServer: true") || !strings.Contains(got.YAML, "metadata.name: kube-system") {
		t.Errorf("got %v and\n%s\nwant rules for the API server and for its agent", err, got.YAML)
	}
}

func TestTeamIsNotAdvisedToRestrictLookups(t *testing.T) {
	c := newCluster(t)
	c.runShop()
	c.applyPolicies(shopPolicy("closed", "{podSelector: {}, policyTypes: [Egress]}"))
	c.publish()
	lookup := api.Connection{Client: "shop/web", Server: "ads.example", Protocol: api.ProtocolLookup}
	r := api.PatchRequest{Deny: true, Calls: []api.Call{{Connection: lookup}}}

	p, err := c.Query.Patch(t.Context(), r)
	if len(p.Advice) != 1 || p.Advice[0].Command != "bulkhead protect shop/web --lookups" {
		t.Errorf("got %+v, %v from a daemon; want the advice to restrict lookups", p, err)
	}
	p, err = c.team("shop").Patch(t.Context(), r)
	if len(p.Commands)+len(p.Advice) > 0 || len(p.Obstacles) == 0 || !strings.Contains(strings.Join(p.Notes, "\n"), "only a cluster administrator") {
		t.Errorf("got %+v, %v for a team; want an obstacle, a note and no command", p, err)
	}

	// A lookup that only a shadow would deny needs no administrator.
	c.applyPolicies(shopPolicy("db-lookups", "{podSelector: {matchLabels: {app: db}}, mode: shadow, isolate: false, lookups: {names: [b.example]}}"))
	c.publish()
	lookup.Client = "shop/db"
	p, err = c.team("shop").Patch(t.Context(), api.PatchRequest{Calls: []api.Call{{Connection: lookup}}})
	if err != nil || len(p.Commands)+len(p.Obstacles) > 0 || !strings.Contains(strings.Join(p.Notes, "\n"), "only a cluster administrator") {
		t.Errorf("got %+v, %v beside a shadow; want only notes", p, err)
	}
}

func TestTeamFollowsThePriorityOfAGlobalPolicy(t *testing.T) {
	for _, tt := range []struct {
		action   string // of the GlobalPolicy; the team asks for the opposite
		priority int
		want     string
	}{
		{"Deny", 999, "deny"}, {"Deny", 1000, "deny"}, {"Deny", 1001, "allow"},
		{"Allow", 999, "allow"}, {"Allow", 1000, "deny"}, {"Allow", 1001, "deny"},
	} {
		c := newCluster(t)
		c.pod("shop/web")
		c.applyPolicies(fmt.Sprintf("apiVersion: bulkhead.dev/v1alpha1\nkind: GlobalPolicy\nmetadata: {name: global}\n"+
			"spec: {namespaceSelector: {}, podSelector: {}, isolate: false, priority: %d, "+
			"egress: [{action: %s, to: [{ipBlock: {cidr: 203.0.113.0/24}}]}]}\n", tt.priority, tt.action))
		deny := tt.action == "Allow"
		c.connect("shop/web", "203.0.113.77", 443, map[bool]policy.Verdict{false: policy.Deny, true: policy.Allow}[deny])
		c.publish()

		call := api.Connection{Client: "shop/web", Server: "203.0.113.77", Port: 443}
		p, err := c.team("shop").Patch(t.Context(), api.PatchRequest{Calls: []api.Call{{Connection: call}}, Deny: deny})
		c.check(err)
		succeeds := deny == (tt.want == "deny")
		if succeeds != (len(p.Obstacles) == 0) || succeeds && len(p.Effect.Changes) != 1 {
			t.Errorf("%+v: got the obstacles %q and the effect %+v; want success with one change: %t", tt, p.Obstacles, p.Effect, succeeds)
		}

		for _, e := range p.Edits {
			c.applyPolicies(e.After)
		}
		r := api.ExplainRequest{Client: call.Client, Server: call.Server, Protocol: "TCP", Port: call.Port}
		ofDaemon, err := c.Query.Explain(t.Context(), r)
		c.check(err)
		ofTeam, err := c.team("shop").Explain(t.Context(), r)
		if ofDaemon.Policy != tt.want || ofTeam.Policy != tt.want {
			t.Errorf("%+v: got %s from a daemon, and %s, %v for the team", tt, ofDaemon.Policy, ofTeam.Policy, err)
		}
	}
}

func TestTeamSeesThatAPermissionBecomesPermanent(t *testing.T) {
	c := newCluster(t)
	c.pod("shop/web")
	c.applyPolicies("apiVersion: bulkhead.dev/v1alpha1\nkind: GlobalPolicy\nmetadata: {name: global}\n" +
		"spec: {namespaceSelector: {}, podSelector: {}, isolate: false, priority: 2000, egress: [{action: Deny, to: [{ipBlock: {cidr: 203.0.113.0/24}}]}]}\n")
	c.connect("shop/web", "203.0.113.77", 443, policy.Deny)
	calls := []api.Call{{Connection: api.Connection{Client: "shop/web", Server: "203.0.113.77", Port: 443}}}

	for _, until := range []time.Time{time.Now().Add(time.Hour), {}} {
		c.publish()
		p, err := c.team("shop").Patch(t.Context(), api.PatchRequest{Calls: calls, Until: until})
		if err != nil || len(p.Effect.Changes) != 1 || p.Effect.Changes[0].Temporary == until.IsZero() {
			t.Errorf("until %v: got %+v, %v; want one gain", until, p.Effect, err)
		}
		for _, e := range p.Edits {
			c.applyPolicies(e.After)
		}
	}
}

func TestTeamIsToldWhatALiftLeaves(t *testing.T) {
	c := newCluster(t)
	c.runShop()
	c.publish()
	team := c.team("shop")
	_, err := team.Quarantine(t.Context(), api.QuarantineRequest{Services: []string{"shop/web"}})
	c.check(err)
	r, err := team.Quarantine(t.Context(), api.QuarantineRequest{Workloads: []string{"shop/web-1"}, Lift: true})
	if err != nil || len(r.NotFound) > 0 || len(r.Workloads) != 1 || !strings.HasSuffix(r.Workloads[0].Problem, "quarantine shop/web --lift") {
		t.Errorf("a pod of a quarantined service: got %+v, %v; want the command that lifts the service", r, err)
	}

	for _, dryRun := range []bool{true, false} {
		r, err = team.Quarantine(t.Context(), api.QuarantineRequest{Services: []string{"shop/db"}, Lift: true, DryRun: dryRun})
		if err != nil || len(r.NotFound) != 1 || len(r.Warnings) != 1 {
			t.Errorf("a service without an order, dry run %t: got %+v, %v; want a warning about those of the daemons", dryRun, r, err)
		}
	}
}

func TestTeamTriesDenialsSeparately(t *testing.T) {
	c := newCluster(t)
	c.runShop()
	c.publish()
	calls := []api.Connection{
		{Client: "shop/api-blue", Server: "shop/db", Protocol: "TCP", Port: 5432},
		{Client: "billing/scraper", Server: "shop/db", Protocol: "TCP", Port: 8080}, // administrators accept it
		{Client: "shop/unknown", Server: "shop/db", Protocol: "TCP", Port: 5432},
	}
	r := api.PatchRequest{Deny: true, Separately: true}
	for _, call := range calls {
		r.Calls = append(r.Calls, api.Call{Connection: call})
	}
	p, err := c.team("shop").Patch(t.Context(), r)
	if err != nil || len(p.Edits)+len(p.Obstacles) > 0 || len(p.Failing) != 1 || p.Failing[0] != calls[1] {
		t.Errorf("got %+v, %v; want only the failing call %v", p, err, calls[1])
	}
}
