package state

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestRestrictions(t *testing.T) {
	const closed = "podSelector: {}, policyTypes: [Ingress]"
	nodesTo := func(port string) string {
		return closed + ", ingress: [{from: [{remoteNodes: {}}], ports: [{" + port + "}]}]"
	}
	for name, tt := range map[string]struct {
		spec      string
		unchained bool
		gap       string
		open      bool
	}{
		"isolated":       {spec: closed},
		"only egress":    {spec: "podSelector: {}, policyTypes: [Egress]", open: true},
		"published":      {spec: closed + ", ingress: [{from: [{network: world}], ports: [{port: 443}]}]", open: true},
		"every pod":      {spec: closed + ", ingress: [{from: [{namespaceSelector: {}}]}]", open: true},
		"all clients":    {spec: closed + ", ingress: [{}]", open: true},
		"all addresses":  {spec: closed + ", ingress: [{from: [{ipBlock: {cidr: 0.0.0.0/0}}]}]", open: true},
		"forwarded":      {spec: nodesTo("port: 8080"), open: true},
		"in a range":     {spec: nodesTo("port: 8000, endPort: 8080"), open: true},
		"other protocol": {spec: nodesTo("port: 8080, protocol: UDP")},
		"local traffic":  {spec: nodesTo("port: 8443")},
		"unpublished":    {spec: nodesTo("port: 9090")},
		"only denies":    {spec: "podSelector: {}, egress: [{action: Deny, to: [{ipBlock: {cidr: 192.0.2.0/24}}]}]", gap: "no policy isolates", open: true},
		"one replica":    {spec: "podSelector: {matchLabels: {pod: a}}", gap: "no policy isolates b", open: true},
		"one revision":   {spec: "podSelector: {matchLabels: {pod-template-hash: abc}}", gap: "the next one"},
		"unchained node": {spec: closed, unchained: true, gap: "without rules"},
	} {
		list, err := policy.Parse("p.yaml", []byte("{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: p, namespace: shop}, spec: {"+tt.spec+"}}"))
		if err != nil {
			t.Fatal(err)
		}
		policies, err := NewPolicies(map[PolicyRef]Policy{PolicyRefOf(&list[0]): {Policy: list[0]}}, time.Now())
		if err != nil {
			t.Fatal(err)
		}

		index, report := identity.NewIndex("here"), Report{Workloads: map[string]Rules{}, Unchained: tt.unchained}
		front := func(name string, port uint16, local bool) identity.KubeService {
			return identity.KubeService{Namespace: "shop", Name: name, Selector: identity.Labels{"pod-template-hash": "abc"}, LocalTraffic: local,
				Ports: []identity.ServicePort{{Port: port, NodePort: 22000 + port}}}
		}
		index.SetServices([]identity.KubeService{front("forwarded", 8080, false), front("local", 8443, true)})
		for i, pod := range []string{"a", "b"} {
			index.Upsert(identity.Workload{ID: pod, Namespace: "shop", Name: pod, Node: "here", Service: cart, Source: identity.SourceKube,
				Labels: identity.Labels{"pod": pod, "pod-template-hash": "abc"}, Addrs: []netip.Addr{netip.AddrFrom4([4]byte{10, 0, 0, byte(i + 1)})}})
			report.Workloads["shop/"+pod] = Rules{Mode: policy.Enforce, Policies: Digest{}.Of(policies.Set, index.View().Workload(pod))}
		}
		s := &State{Policies: policies, Modes: NewModes(Config{Default: policy.Enforce}, index), View: index.View()}

		got := NewTable(s, map[string]Report{"here": report}).Restrictions(nil)[cart]
		if !strings.Contains(got.Gap, tt.gap) || (got.Gap == "") != (tt.gap == "") || got.OpenToAll() != tt.open {
			t.Errorf("%s: got %+v, want the gap %q and open %t", name, got, tt.gap, tt.open)
		}
	}
}

func TestBaselineOpensNoIsolatedWorkload(t *testing.T) {
	list, err := policy.Parse("p.yaml", []byte(`{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: p, namespace: shop},
  spec: {podSelector: {}, policyTypes: [Ingress]}}
---
{apiVersion: policy.networking.k8s.io/v1alpha2, kind: ClusterNetworkPolicy, metadata: {name: base},
  spec: {tier: Baseline, priority: 1, subject: {namespaces: {}}, ingress: [{action: Accept, from: [{namespaces: {}}]}]}}`))
	if err != nil {
		t.Fatal(err)
	}
	set, err := policy.NewSet(list...)
	if err != nil {
		t.Fatal(err)
	}
	for namespace, want := range map[string]bool{"shop": false, "blog": true} {
		w := &identity.Workload{ID: "a", Namespace: namespace, Name: "a"}
		if r, wide := RestrictionsBy(set, w), WideRulesOf(set, w, policy.Ingress); (wide.Reach == PodsIPv4|PodsIPv6) != want || r.OpenToAll() != want {
			t.Errorf("%s: got %+v and %+v, want open %t", namespace, r, wide, want)
		}
	}
}
