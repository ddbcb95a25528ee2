package relocate

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

var toProduction = Map{"staging": "production"}

func policyIn(t *testing.T, namespace, name, spec string) policy.Policy {
	t.Helper()
	const format = "{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: %s, namespace: %s}, spec: {%s}}"
	list, err := policy.Parse("test", fmt.Appendf(nil, format, name, namespace, spec))
	if err != nil {
		t.Fatal(err)
	}
	return list[0]
}

func spaces(operator, names string) string {
	return fmt.Sprintf("namespaceSelector: {matchExpressions: [{key: %s, operator: %s, values: [%s]}]}", nameLabel, operator, names)
}

func TestAmbiguousRules(t *testing.T) {
	for _, tt := range []struct{ namespace, rule, want string }{
		{"staging", "action: Deny, from: [{" + spaces("NotIn", "staging") + "}]", ""},
		{"staging", "expires: 2020-01-01, from: [{network: cluster}]", ""},
		{"staging", "ports: [{port: 443}]", ""},
		{"staging", "from: [{service: {name: web, namespace: staging}}], ports: [{port: sql}]", ""},
		{"staging", "from: [{network: cluster}], ports: [{port: sql}]", "db ingress[0]: the target would admit the source"},
		{"staging", "action: Deny, from: [{" + spaces("In", "production") + "}]", "would not work as the source does"},
		{"staging", "from: [{" + spaces("In", "staging, dev") + "}]", "lists the source together with dev"},
		{"shared", "action: Deny, from: [{service: {name: web, namespace: staging}}]", "shared/db ingress[0]: a shared service would deny"},
	} {
		_, _, err := toProduction.Policies([]policy.Policy{
			policyIn(t, "staging", "web", "podSelector: {matchLabels: {app: web}}"),
			policyIn(t, tt.namespace, "db", "podSelector: {matchLabels: {app: db}}, ingress: [{"+tt.rule+"}]"),
		})
		if (err == nil) != (tt.want == "") || !strings.Contains(fmt.Sprint(err), tt.want) {
			t.Errorf("%s: got error %v, want %q", tt.rule, err, tt.want)
		}
	}
}

func TestProjectWithPlainClient(t *testing.T) {
	const db = "podSelector: {matchLabels: {com.docker.compose.project: shop, com.docker.compose.service: db}}"
	const backup = "podSelector: {matchLabels: {bulkhead.dev/container: backup}}"
	out, _, err := Map{"shop": "store"}.Policies([]policy.Policy{
		policyIn(t, "default", "shop-db", db+", ingress: [{from: [{"+backup+"}], ports: [{port: 6379}]}]"),
		policyIn(t, "default", "backup", backup+", egress: [{to: [{"+db+"}], ports: [{port: 6379}]}]"),
	})
	if err != nil || len(out) != 2 {
		t.Errorf("got %d policies and the error %v, want one for each end", len(out), err)
	}
}

// Only a pod with both labels shows that the shared service's Deny rule defeats the copy of its Allow rule.
func TestOverlapAcrossLabelKeys(t *testing.T) {
	const app, tier = "podSelector: {matchLabels: {app: a}}", "podSelector: {matchLabels: {tier: x}}"
	for name, tt := range map[string]struct{ allowAt, allowFrom, denyAt, denyFrom string }{
		"peers":    {app, app, app, tier},
		"subjects": {app, app, tier, app},
	} {
		_, _, err := toProduction.Policies([]policy.Policy{
			policyIn(t, "staging", "web", app),
			policyIn(t, "shared", "allow", tt.allowAt+", ingress: [{from: [{"+spaces("In", "staging")+", "+tt.allowFrom+"}]}]"),
			policyIn(t, "shared", "closed", "podSelector: {}"),
			policyIn(t, "shared", "deny",
				tt.denyAt+", ingress: [{action: Deny, from: [{"+spaces("In", "production")+", "+tt.denyFrom+"}]}]"),
		})
		if !errors.Is(err, ErrAmbiguous) {
			t.Errorf("%s: got %v, want %v", name, err, ErrAmbiguous)
		}
	}
}

func TestReasonsAndHostNames(t *testing.T) {
	p := policyIn(t, "staging", "db", "podSelector: {}, ingress: [{from: [{namespaceSelector: {}}]}], egress: [{to: [{dnsName: pay.example}]}]")
	p.Annotations = map[string]string{reasons.Annotation: "inferred ingress * cluster-pods"}
	out, notes, err := toProduction.Policies([]policy.Policy{p})
	if err != nil {
		t.Fatal(err)
	}
	if !reasons.Of(&out[0]).Standby(policy.Ingress, out[0].Spec.Ingress[0]) {
		t.Errorf("got annotations %q, want a reason for the mapped rule", out[0].Annotations)
	}
	if !strings.Contains(fmt.Sprint(notes), "pay.example") {
		t.Errorf("got notes %q, want the host name", notes)
	}
}

func randomPolicies(t *testing.T, r *rand.Rand) (out []policy.Policy) {
	pick := func(list ...string) string { return list[r.IntN(len(list))] }
	pods := func() string {
		return "podSelector: " + pick("{}", "{matchLabels: {app: a}}", "{matchLabels: {app: b}}", "{matchLabels: {tier: x}}")
	}
	namespace := "staging"
	for i := range 1 + r.IntN(3) {
		direction, field, _ := strings.Cut(pick("ingress from", "egress to"), " ")
		var rules []string
		for range 1 + r.IntN(2) {
			named := spaces(pick("In", "In", "NotIn"), pick("staging", "staging", "production", "shared")) + ", " + pods()
			peer := pick(named, named, named, pods(), "namespaceSelector: {}, "+pods(), "network: "+pick("world", "cluster"))
			rules = append(rules, fmt.Sprintf("{action: %s, %s: [{%s}], ports: [%s]}",
				pick("Allow", "Allow", "Deny"), field, peer, pick("", "{port: 1}", "{port: 2}")))
		}
		spec := fmt.Sprintf("%s, priority: %s, %s: [%s]", pods(), pick("10", "1000"), direction, strings.Join(rules, ", "))
		out = append(out, policyIn(t, namespace, fmt.Sprint("p", i), spec))
		namespace = pick("staging", "shared")
	}
	return out
}

// cluster has two replicas of six services in four namespaces. Their names consist of their two labels.
func cluster() (view *identity.View, pods []string) {
	index := identity.NewIndex("node")
	a := netip.MustParseAddr("10.1.0.1")
	for _, namespace := range []string{"staging", "production", "shared", "other"} {
		for _, app := range []string{"ax", "ay", "bx", "by", "cx", "cy"} {
			pods = append(pods, namespace+"/"+app)
			for _, replica := range []string{"1", "2"} {
				a = a.Next()
				index.Upsert(identity.Workload{ID: a.String(), Namespace: namespace, Name: app + replica, Addrs: []netip.Addr{a},
					Labels: identity.Labels{"app": app[:1], "tier": app[1:]}, Local: true, Source: identity.SourceCNI})
			}
		}
	}
	return index.View(), pods
}

// prober asks the evaluator about one direction and port.
type prober struct {
	view          *identity.View
	before, after *policy.Set
	direction     policy.Direction
	port          uint16
}

func (p prober) allows(set *policy.Set, subject, peer string) bool {
	end := func(name, replica string) identity.Peer {
		if namespace, app, isPod := strings.Cut(name, "/"); isPod {
			return p.view.Peer(p.view.Find(namespace, app+replica).Addrs[0])
		}
		return p.view.Peer(netip.MustParseAddr("203.0.113.1"))
	}
	c := policy.Connection{Client: end(subject, "1"), Server: end(peer, "2"), Protocol: identity.TCP, Port: p.port}
	if p.direction == policy.Ingress {
		c.Client, c.Server = c.Server, c.Client
	}
	return set.EvaluateSide(p.view, c, p.direction).Verdict == policy.Allow
}

var swap = strings.NewReplacer("staging", "production", "production", "staging").Replace

func (p prober) keepsPromise(subject, peer string) bool {
	got := p.allows(p.after, subject, peer)
	mirrored := p.allows(p.before, swap(subject), swap(peer))
	switch inTarget := strings.HasPrefix(subject, "production"); {
	case inTarget && strings.HasPrefix(peer, "staging"):
		return !got || (mirrored && (p.direction == policy.Egress || p.allows(p.after, subject, "world")))
	case inTarget:
		return got == mirrored
	case subject == swap(subject) && strings.HasPrefix(peer, "production"):
		return got == (mirrored || p.allows(p.before, subject, peer))
	}
	return got == p.allows(p.before, subject, peer)
}

// A mapping fails if and only if a probe of the evaluator finds a broken promise.
func TestCheckAgreesWithProbes(t *testing.T) {
	view, pods := cluster()
	failed := 0
	const seeds = 200
	for seed := range uint64(seeds) {
		input := randomPolicies(t, rand.New(rand.NewPCG(seed, 0)))
		x := policyMapper{mapper: &mapper{namespaces: toProduction}, suffix: "-production"}
		mapped, _ := x.mapAll(input)
		before, beforeErr := policy.NewSet(input...)
		after, afterErr := policy.NewSet(slices.Concat(input, mapped)...)
		if err := errors.Join(beforeErr, afterErr); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}

		broken := ""
		for i := range 6 {
			p := prober{view, before, after, directions[i%2], uint16(1 + i/2)}
			for _, subject := range pods {
				for _, peer := range append([]string{"world"}, pods...) {
					if broken == "" && !p.keepsPromise(subject, peer) {
						broken = fmt.Sprintf("%s of %s with %s on port %d", p.direction, subject, peer, p.port)
					}
				}
			}
		}

		_, _, err := toProduction.Policies(input)
		if errors.Is(err, ErrAmbiguous) != (broken != "") {
			text, _ := policy.MarshalAll(input)
			t.Fatalf("seed %d: got error %v, but the probes found %q:\n%s", seed, err, broken, text)
		}
		if err != nil {
			failed++
		}
	}
	t.Logf("%d of %d mappings failed", failed, seeds)
	if failed < seeds/10 || failed > seeds/2 {
		t.Error("want between a tenth and a half")
	}
}
