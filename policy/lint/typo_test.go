package lint_test

import (
	"fmt"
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

// The rules for a renamed service are applied before a workload has its label.
func TestDeclaredLabelsAreNoTypos(t *testing.T) {
	v := view(t, "cluster.yaml", []byte(
		`{apiVersion: v1, kind: Pod, metadata: {name: cart, namespace: shop, labels: {app: cart}}, status: {podIP: 10.1.0.2}}`))
	const format = `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy,
 metadata: {name: x, namespace: shop, annotations: {bulkhead.dev/reasons: "%s ingress TCP/80 pods app=%s"}},
 spec: {podSelector: {matchLabels: {app: %s}}, ingress: [{from: [{podSelector: {matchLabels: {app: %s}}}], ports: [{port: 80}]}]}}`

	for _, c := range []struct{ name, reason, recorded, subject, peer, want string }{
		{"declared peer", "accepted/declared", "carts", "cart", "carts", "peer-matches-nothing"},
		{"declared subject", "accepted/declared", "cart", "carts", "cart", "selects-nothing"},
		{"edited peer", "accepted/declared", "cart", "cart", "carts", "label-typo"},
		{"published port", "wider/declared", "cart", "carts", "cart", "label-typo"},
		{"other reason", "inferred/members", "carts", "cart", "carts", "label-typo"},
	} {
		set := setOf(t, map[string]string{"p.yaml": fmt.Sprintf(format, c.reason, c.recorded, c.subject, c.peer)})
		if got := lint.Check(set, v, lint.Options{Now: july}); len(got) != 1 || got[0].Check != c.want {
			t.Errorf("%s: got\n%swant only %s", c.name, lines(got), c.want)
		}
	}
}
