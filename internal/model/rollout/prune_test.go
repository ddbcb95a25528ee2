package rollout

import (
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
)

const proxyHeader = `apiVersion: bulkhead.dev/v1alpha1
kind: Policy
metadata: {name: proxy, namespace: edge}
spec:
  podSelector: {matchLabels: {app: proxy}}
  policyTypes: [Egress]
  egress:
`

func proxyPolicy(rules string) ActivePolicy {
	return ActivePolicy{Policy: api.Policy{Kind: "Policy", Namespace: "edge", Name: "proxy", YAML: proxyHeader + rules}}
}

func toNamespace(name string) string {
	return "  - to: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: " + name + "}}}]\n"
}

func TestPruned(t *testing.T) {
	const list = "  - to: [{namespaceSelector: {matchExpressions: [{key: kubernetes.io/metadata.name, operator: In, values: [gone, shop]}]}}]\n"
	const denial = "  - {action: Deny, to: [{service: {namespace: gone, name: db}}]}\n"
	exists := func(name string) bool { return name != "gone" }
	d, err := pruned(proxyPolicy(toNamespace("gone")+toNamespace("shop")+list+denial), exists)
	if want := proxyHeader + toNamespace("shop") + list + denial; err != nil || d.Text != want || len(d.Removes) != 1 {
		t.Errorf("removed %q, %v; got\n%swant\n%s", d.Removes, err, d.Text, want)
	}
	if d, err := pruned(proxyPolicy(toNamespace("shop")), exists); err != nil || len(d.Removes) > 0 {
		t.Errorf("removed %q, %v; want nothing", d.Removes, err)
	}
}
