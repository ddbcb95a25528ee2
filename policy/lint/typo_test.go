package lint_test

import (
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/policy/lint"
)

// Pods and namespaces can have the same label with different values.
func TestTypoSuggestionsBySelector(t *testing.T) {
	v := view(t, "cluster.yaml", []byte(`{apiVersion: v1, kind: Namespace, metadata: {name: shop, labels: {env: stage}}}
---
{apiVersion: v1, kind: Pod, metadata: {name: cart, namespace: shop, labels: {env: stale}}, status: {podIP: 10.1.0.2}}
`))
	set := setOf(t, map[string]string{"p.yaml": `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: x, namespace: shop},
 spec: {podSelector: {matchLabels: {env: stake}}, ingress: [{from: [{namespaceSelector: {matchLabels: {env: stake}}}]}]}}`})
	got := lines(lint.Check(set, v, lint.Options{Now: july}))
	for _, want := range []string{"env=stale is in use", "env=stage is in use"} {
		if strings.Count(got, want) != 1 {
			t.Errorf("want %q once in\n%s", want, got)
		}
	}
}
