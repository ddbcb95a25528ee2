// Package modeltest has a small cluster, random policies for it, and an oracle that probes the evaluator.
package modeltest

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/trial"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Services are the known services of the cluster.
var Services = []string{"shop/a", "shop/b", "shop/c", "bank/a", "bank/d"}

// Newcomers are services that only the oracle knows. Policies may name the label of the first.
var Newcomers = []string{"shop/z", "shop/new", "bank/new", "other/new"}

// Outsiders are ends that are not pods: the world, an address that policies name, and a DNS name.
var Outsiders = []string{"203.0.113.9", "198.51.100.7", "api.pay.example"}

// Ports are the TCP ports that policies name, and one that they do not.
var Ports = []uint16{80, 81, 82, 9000}

// Workload returns the only workload of a service or a newcomer.
func Workload(service string) identity.Workload {
	i := slices.Index(slices.Concat(Services, Newcomers), service)
	s, _ := identity.ParseService(service)
	w := identity.Workload{
		ID:        service,
		Namespace: s.Namespace,
		Name:      s.Name + "-1",
		Service:   s,
		Local:     true,
		Source:    identity.SourceCNI,
		Labels:    identity.Labels{"app": s.Name},
		Addrs:     []netip.Addr{netip.AddrFrom4([4]byte{10, 9, 0, byte(10 + i)})},
	}
	if i < len(Services) {
		w.Labels["tier"] = fmt.Sprint("t", i%2)
	}
	return w
}

// Populate adds the services to an index, and stops some of them.
func Populate(r *rand.Rand, ix *identity.Index) {
	for i, s := range Services {
		ix.Upsert(Workload(s))
		ix.View()
		if i > 0 && r.IntN(4) == 0 {
			ix.Withdraw(s, identity.SourceCNI)
		}
	}
}

// Policies returns documents of all kinds: for one service, shared, namespace-wide and cluster-wide, with Deny rules,
// groups, rules that expire, shadows and trials.
func Policies(r *rand.Rand, now time.Time) []string {
	g := generator{r, now}
	out := []string{"apiVersion: bulkhead.dev/v1alpha1\nkind: AddressGroup\nmetadata: {name: partners}\n" +
		"spec: {cidrs: [" + g.pick("198.51.100.0/28", "192.0.2.0/24") + "]}\n"}
	for i := range 3 + r.IntN(5) {
		out = append(out, g.policy(fmt.Sprint("p", i)))
	}

	if r.IntN(4) == 0 {
		t := trial.Trial{Service: Workload(g.pick(Services...)).Service, Until: now.Add(time.Hour), ClusterWide: r.IntN(2) == 0}
		for _, p := range t.Policies() {
			text, _ := policy.Marshal(p) // a trial is always valid
			out = append(out, string(text))
		}
	}
	return out
}

type generator struct {
	*rand.Rand
	now time.Time
}

func (g generator) pick(of ...string) string { return of[g.IntN(len(of))] }

func (g generator) policy(name string) string {
	kind := g.pick("NetworkPolicy", "NetworkPolicy", "Policy", "Policy", "Policy", "GlobalPolicy")
	native := kind != policy.KindNetworkPolicy
	version := policy.KubernetesVersion
	metadata := "name: " + name
	fields := []string{"podSelector: " + g.selector()}
	types := g.pick("policyTypes: [Ingress, Egress]", "policyTypes: [Ingress]", "")

	if kind == policy.KindGlobalPolicy {
		fields = append(fields, "namespaceSelector: {}")
	} else {
		metadata += ", namespace: " + g.pick("shop", "shop", "bank")
	}
	if native {
		version = policy.NativeVersion
		types = g.pick(types, types, types, "isolate: false")
		fields = append(fields, g.pick("", "", "", "", "priority: 10", "mode: shadow"))
	}

	fields = append(fields, types, g.rules("ingress", "from", kind), g.rules("egress", "to", kind))
	fields = slices.DeleteFunc(fields, func(f string) bool { return f == "" })
	return fmt.Sprintf("apiVersion: %s\nkind: %s\nmetadata: {%s}\nspec:\n  %s\n", version, kind, metadata, strings.Join(fields, "\n  "))
}

func (g generator) selector() string {
	one := "{matchLabels: {app: " + g.pick("a", "b", "c", "d") + "}}"
	return g.pick(one, one, one, one, "{}", "{matchLabels: {tier: t0}}",
		"{matchExpressions: [{key: app, operator: In, values: [a, "+g.pick("b", "z")+"]}]}",
		"{matchExpressions: [{key: app, operator: NotIn, values: [b]}]}")
}

func (g generator) rules(direction, peers, kind string) string {
	var rules []string
	for range g.IntN(3) {
		one := peers + ": [" + g.peer(peers, kind) + "]"
		fields := []string{
			g.pick(one, one, one, peers+": ["+g.peer(peers, kind)+", "+g.peer(peers, kind)+"]", ""),
			g.pick("ports: [{port: 80}]", "ports: [{port: 80}, {port: 81}]", "ports: [{port: 80, endPort: 82}]", ""),
		}
		if kind != policy.KindNetworkPolicy && !strings.Contains(fields[0], "dnsName") {
			later := "expires: " + strconv.Quote(g.now.Add(time.Hour).UTC().Format(time.RFC3339))
			fields = append(fields, g.pick("", "", "", "", "action: Deny"), g.pick("", "", "", "", "expires: 2024-01-01", later))
		}
		rules = append(rules, "{"+strings.Join(slices.DeleteFunc(fields, func(f string) bool { return f == "" }), ", ")+"}")
	}

	if len(rules) == 0 {
		return ""
	}
	return direction + g.pick(": ["+strings.Join(rules, ", ")+"]", ":\n  - "+strings.Join(rules, "\n  - "))
}

func (g generator) peer(field, kind string) string {
	own := "{podSelector: " + g.selector() + "}"
	if kind == policy.KindGlobalPolicy {
		own = "{sameNamespace: true, " + own[1:]
	}
	namespaces := g.pick("{}", "{matchLabels: {kubernetes.io/metadata.name: "+g.pick("shop", "bank")+"}}",
		"{matchExpressions: [{key: kubernetes.io/metadata.name, operator: NotIn, values: [bank]}]}")
	choices := []string{own, own, own, own, "{namespaceSelector: " + namespaces + ", podSelector: " + g.selector() + "}",
		g.pick("{ipBlock: {cidr: 0.0.0.0/0}}", "{ipBlock: {cidr: 0.0.0.0/0, except: [198.51.100.0/24]}}"),
		"{ipBlock: {cidr: 198.51.100.7/32}}"}

	if kind != policy.KindNetworkPolicy {
		choices = append(choices, g.pick("{network: world}", "{network: cluster}", "{addressGroup: partners}"))
		if field == "to" {
			choices = append(choices, g.pick("{dnsName: api.pay.example}", `{dnsName: "*.pay.example"}`))
		}
	}
	return g.pick(choices...)
}

// Set compiles documents.
func Set(t testing.TB, documents ...string) *policy.Set {
	t.Helper()
	text := strings.Join(documents, "---\n")
	list, err := policy.ParseAmong("random.yaml", []byte(text))
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	set, err := policy.NewSet(list...)
	if err != nil {
		t.Fatal(err)
	}
	return set
}
