package state

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/testseed"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// randomWidePolicies returns policies that isolate the pods of shop, and have only rules for whole classes of peers.
func randomWidePolicies(random *rand.Rand) string {
	pick := func(list ...string) string { return list[random.IntN(len(list))] }
	rules := func(rule func() string) string { return rule() + pick("", ", "+rule()) }
	native := func() string {
		return fmt.Sprintf("{action: %s, from: [%s]}", pick("Allow", "Deny"),
			pick("", "{namespaceSelector: {}}", "{network: world}", "{ipBlock: {cidr: 0.0.0.0/0}}", "{ipBlock: {cidr: '::/0'}}"))
	}
	admin := func() string { return fmt.Sprintf("{action: %s, from: [{namespaces: {}}]}", pick("Accept", "Deny")) }

	var documents []string
	for i := range 1 + random.IntN(3) {
		documents = append(documents, fmt.Sprintf(`{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: p%d, namespace: shop},
  spec: {podSelector: {}, policyTypes: [Ingress], %s ingress: [%s]}}`, i, pick("", "priority: 1000,", "priority: 5,"), rules(native)))
	}
	if random.IntN(3) == 0 {
		documents = append(documents, fmt.Sprintf(`{apiVersion: policy.networking.k8s.io/v1alpha2, kind: ClusterNetworkPolicy, metadata: {name: c},
  spec: {tier: %s, priority: 1, subject: {namespaces: {}}, ingress: [%s%s]}}`,
			pick("Admin", "Baseline"), rules(admin), pick("", ", {action: Pass, from: [{namespaces: {}}]}")))
	}
	return strings.ReplaceAll(strings.Join(documents, "\n---\n"), ", from: []", "")
}

func TestWideRulesAgreeWithEvaluator(t *testing.T) {
	pod := func(namespace string, addrs ...string) identity.Workload {
		w := identity.Workload{ID: namespace, Namespace: namespace, Name: "a", Local: true, Source: identity.SourceCNI}
		for _, a := range addrs {
			w.Addrs = append(w.Addrs, netip.MustParseAddr(a))
		}
		return w
	}
	index := identity.NewIndex("here")
	index.Upsert(pod("shop", "10.0.0.1", "fd00::1"))
	index.Upsert(pod("blog", "10.0.0.2", "fd00::2"))
	view := index.View()
	server := view.Workload("shop")
	clients := map[Reach]string{PodsIPv4: "10.0.0.2", PodsIPv6: "fd00::2", WorldIPv4: "192.0.2.1", WorldIPv6: "2001:db8::1"}

	random := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for range 500 {
		text := randomWidePolicies(random)
		list, err := policy.Parse("p.yaml", []byte(text))
		if err != nil {
			t.Fatal(text, err)
		}
		set, err := policy.NewSet(list...)
		if err != nil {
			t.Fatal(text, err)
		}

		var want Reach
		for class, addr := range clients {
			from, to := netip.MustParseAddr(addr), server.Addrs[0]
			if from.Is6() {
				to = server.Addrs[1]
			}
			c := policy.Connection{Client: view.Peer(from), Server: view.Peer(to), Protocol: identity.TCP, Port: 80}
			if set.EvaluateSide(view, c, policy.Ingress).Verdict == policy.Allow {
				want |= class
			}
		}
		if got := WideRulesOf(set, server, policy.Ingress); got.Reach != want {
			t.Fatalf("got %04b, want %04b for\n%s", got.Reach, want, text)
		}
	}
}
