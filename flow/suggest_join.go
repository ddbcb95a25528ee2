package flow

import (
	"encoding/json"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// manyPeers is from how many peers on that differ in the value of one label one selector stands for them.
const manyPeers = 3

// join makes one policy of those of a namespace that have the same rules, where one selector can say whom
// it is for: nightly jobs that do the same, shards. It keeps the name of the first.
func join(list []Suggestion) []Suggestion {
	var out []Suggestion
	at, values := map[string]int{}, map[string][]string{}
	for _, x := range list {
		key, value := oneLabel(&x.Policy.Spec.PodSelector)
		text := rulesText(x.Policy)
		if key == "" || text == "" {
			out = append(out, x)
			continue
		}
		id := x.Policy.Namespace + " " + key + "\n" + text
		if values[id] = append(values[id], value); len(values[id]) == 1 {
			at[id] = len(out)
			out = append(out, x)
		}
	}
	for id, i := range at {
		if spec := &out[i].Policy.Spec; len(values[id]) > 1 {
			key, _ := oneLabel(&spec.PodSelector)
			spec.PodSelector = oneOf(key, values[id])
		}
	}
	return out
}

// rulesText is what a policy says, whomever it is for.
func rulesText(p *policy.Policy) string {
	spec := p.Spec
	spec.PodSelector = metav1.LabelSelector{}
	text, err := json.Marshal(spec)
	if err != nil {
		return ""
	}
	return string(text)
}

// joinPeers puts services of one namespace that differ in one label's value into one selector.
func joinPeers(peers []policy.Peer) []policy.Peer {
	type likeness struct{ label, namespace string }
	var groups [][]policy.Peer
	at := map[likeness]int{}
	for _, p := range peers {
		var id likeness
		if p.PodSelector != nil {
			id.label, _ = oneLabel(p.PodSelector)
		}
		if p.NamespaceSelector != nil {
			_, id.namespace = oneLabel(p.NamespaceSelector)
		}
		if i, found := at[id]; found && id.label != "" {
			groups[i] = append(groups[i], p)
			continue
		}
		at[id] = len(groups)
		groups = append(groups, []policy.Peer{p})
	}
	out := slices.Grow([]policy.Peer(nil), len(peers))
	for _, group := range groups {
		if len(group) < manyPeers {
			out = append(out, group...)
			continue
		}
		key, values := "", make([]string, len(group))
		for i, p := range group {
			key, values[i] = oneLabel(p.PodSelector)
		}
		selector := oneOf(key, values)
		out = append(out, policy.Peer{PodSelector: &selector, NamespaceSelector: group[0].NamespaceSelector})
	}
	return out
}

// oneLabel is the label of a selector that asks for one and nothing else.
func oneLabel(s *metav1.LabelSelector) (key, value string) {
	if len(s.MatchLabels) == 1 && len(s.MatchExpressions) == 0 {
		for key, value = range s.MatchLabels {
			return key, value
		}
	}
	return "", ""
}

func oneOf(key string, values []string) metav1.LabelSelector {
	slices.Sort(values)
	return metav1.LabelSelector{MatchExpressions: []metav1.LabelSelectorRequirement{{Key: key, Operator: metav1.LabelSelectorOpIn, Values: slices.Compact(values)}}}
}
