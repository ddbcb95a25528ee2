package protect

import (
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
)

const proxyHeader = `apiVersion: bulkhead.dev/v1alpha1
kind: Policy
metadata: {name: proxy, namespace: edge}
spec:
  podSelector: {matchLabels: {app: proxy}}
  policyTypes: [Egress]
  egress:
`

func proxyPolicy(rules string) rollout.ActivePolicy {
	return rollout.ActivePolicy{Policy: api.Policy{Kind: "Policy", Namespace: "edge", Name: "proxy", YAML: proxyHeader + rules}}
}

func toNamespace(name string) string {
	return "  - to: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: " + name + "}}}]\n"
}

// The rules of several routes go into one document, both in the cluster and in a file.
func TestAddRouteRules(t *testing.T) {
	active := proxyPolicy(toNamespace("shop"))
	var c rollout.Change
	for _, namespace := range []string{"blog", "wiki", "blog"} {
		name := api.PolicyName{Kind: "Policy", Namespace: "edge", Name: "proxy"}
		rule := api.RouteRule{PolicyName: name, Direction: "egress", YAML: proxyHeader + toNamespace(namespace)}
		if err := addRule(&c, rule, []rollout.ActivePolicy{active}); err != nil {
			t.Fatal(err)
		}
	}
	inFile, err := c.Docs[0].Revision.Apply(active.YAML)
	if err != nil || len(c.Docs) != 1 {
		t.Fatalf("%d documents, %v", len(c.Docs), err)
	}
	for _, text := range []string{c.Docs[0].Text, inFile} {
		for _, namespace := range []string{"shop", "blog", "wiki"} {
			if strings.Count(text, namespace) != 1 {
				t.Errorf("want one rule for %s:\n%s", namespace, text)
			}
		}
	}
}
