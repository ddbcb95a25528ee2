package rollout

import (
	"cmp"
	"context"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
)

const proxyHeader = `apiVersion: bulkhead.dev/v1alpha1
kind: Policy
metadata: {name: proxy, namespace: edge}
spec:
  podSelector: {matchLabels: {app: proxy}}
  policyTypes: [Egress]
  egress:
`

func toNamespace(name string) string {
	return "  - to: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: " + name + "}}}]\n"
}

// agreeing is an advisor that finds no obstacle.
type agreeing struct{ Advisor }

func (agreeing) Patch(context.Context, api.PatchRequest) (api.Patch, error) { return api.Patch{}, nil }

func TestPruned(t *testing.T) {
	const list = "  - to: [{namespaceSelector: {matchExpressions: [{key: kubernetes.io/metadata.name, operator: In, values: [gone, shop]}]}}]\n"
	const denial = "  - {action: Deny, to: [{service: {namespace: gone, name: db}}]}\n"
	for rules, want := range map[string]string{
		toNamespace("gone") + toNamespace("shop") + list + denial: proxyHeader + toNamespace("shop") + list + denial,
		toNamespace("shop"): "",
	} {
		r := &Run{Opts: &Options{Namespace: "edge"}, Facts: &Facts{}, Advisor: agreeing{}}
		text := proxyHeader + rules
		r.Facts.add(api.Policy{Kind: "Policy", Namespace: "edge", Name: "proxy", Source: state.SourceAPI, YAML: text}, ParseOne(text))
		step, _, err := r.PruneStep(t.Context(), r.Facts.Policies, func(name string) bool { return name == "gone" })
		if got := cmp.Or(step, &Step{}).Policies; err != nil || got != want {
			t.Errorf("got %v and\n%swant\n%s", err, got, want)
		}
	}
}
