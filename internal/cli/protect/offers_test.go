package protect

import (
	"strings"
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

func proxyPolicy(rules string) activePolicy {
	return activePolicy{Policy: api.Policy{Kind: "Policy", Namespace: "edge", Name: "proxy", YAML: proxyHeader + rules}}
}

func toNamespace(name string) string {
	return "  - to: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: " + name + "}}}]\n"
}

func TestPruned(t *testing.T) {
	const list = "  - to: [{namespaceSelector: {matchExpressions: [{key: kubernetes.io/metadata.name, operator: In, values: [gone, shop]}]}}]\n"
	const denial = "  - {action: Deny, to: [{service: {namespace: gone, name: db}}]}\n"
	exists := func(name string) bool { return name != "gone" }
	d, err := pruned(proxyPolicy(toNamespace("gone")+toNamespace("shop")+list+denial), exists)
	if want := proxyHeader + toNamespace("shop") + list + denial; err != nil || d.text != want || len(d.removes) != 1 {
		t.Errorf("removed %q, %v; got\n%swant\n%s", d.removes, err, d.text, want)
	}
	if d, err := pruned(proxyPolicy(toNamespace("shop")), exists); err != nil || len(d.removes) > 0 {
		t.Errorf("removed %q, %v; want nothing", d.removes, err)
	}
}

// The rules of several routes go into one document, both in the cluster and in a file.
func TestAddRouteRules(t *testing.T) {
	active := proxyPolicy(toNamespace("shop"))
	var c change
	for _, namespace := range []string{"blog", "wiki", "blog"} {
		name := api.PolicyName{Kind: "Policy", Namespace: "edge", Name: "proxy"}
		rule := api.RouteRule{PolicyName: name, Direction: "egress", YAML: proxyHeader + toNamespace(namespace)}
		if err := c.addRule(rule, []activePolicy{active}); err != nil {
			t.Fatal(err)
		}
	}
	inFile, err := c.docs[0].revision.Apply(active.YAML)
	if err != nil || len(c.docs) != 1 {
		t.Fatalf("%d documents, %v", len(c.docs), err)
	}
	for _, text := range []string{c.docs[0].text, inFile} {
		for _, namespace := range []string{"shop", "blog", "wiki"} {
			if strings.Count(text, namespace) != 1 {
				t.Errorf("want one rule for %s:\n%s", namespace, text)
			}
		}
	}
}
