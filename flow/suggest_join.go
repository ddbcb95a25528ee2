package flow

import (
	"encoding/json"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// minJoinedPeers is the minimum number of peers that are merged into one selector if they differ only in one label
// value.
const minJoinedPeers = 3

// joinPolicies merges the policies of a namespace that have the same rules, such as those of shards
// or similar jobs, if one selector can select all of their services. The result keeps the name of
// the first. A policy that records answers or an open question stays on its own.
func joinPolicies(list []Suggestion) []Suggestion {
	var out []Suggestion
	position := map[string]int{} // the position in out, by namespace, label and rules
	values := map[string][]string{}
	for _, suggestion := range list {
		key, value := oneLabel(&suggestion.Policy.Spec.PodSelector)
		text := rulesText(suggestion.Policy)
		if key == "" || text == "" || len(suggestion.Policy.Annotations)+len(suggestion.Policy.Comment) > 0 {
			out = append(out, suggestion)
			continue
		}
		id := suggestion.Policy.Namespace + " " + key + "\n" + text
		values[id] = append(values[id], value)
		if len(values[id]) == 1 {
			position[id] = len(out)
			out = append(out, suggestion)
			continue
		}
		first := &out[position[id]]
		first.Rules = append(first.Rules, suggestion.Rules...)
		first.Questions = append(first.Questions, suggestion.Questions...)
		first.reasons.Merge(suggestion.reasons)
		first.joined = append(first.joined, suggestion.Service)
	}
	for id, i := range position {
		if spec := &out[i].Policy.Spec; len(values[id]) > 1 {
			key, _ := oneLabel(&spec.PodSelector)
			spec.PodSelector = oneOf(key, values[id])
		}
	}
	return out
}

// rulesText returns the specification of a policy without its selector, for comparison.
func rulesText(p *policy.Policy) string {
	spec := p.Spec
	spec.PodSelector = metav1.LabelSelector{}
	text, err := json.Marshal(spec)
	if err != nil {
		return ""
	}
	return string(text)
}

// joinPeers merges peers of one namespace into one selector if they differ only in the value of one
// label.
func joinPeers(peers []policy.Peer) []policy.Peer {
	type likeness struct{ label, namespace string }
	var groups [][]policy.Peer
	position := map[likeness]int{}
	for _, p := range peers {
		var id likeness
		if p.PodSelector != nil {
			id.label, _ = oneLabel(p.PodSelector)
		}
		if p.NamespaceSelector != nil {
			_, id.namespace = oneLabel(p.NamespaceSelector)
		}
		if i, found := position[id]; found && id.label != "" {
			groups[i] = append(groups[i], p)
			continue
		}
		position[id] = len(groups)
		groups = append(groups, []policy.Peer{p})
	}
	var out []policy.Peer
	for _, group := range groups {
		if len(group) < minJoinedPeers {
			out = append(out, group...)
			continue
		}
		key := ""
		values := make([]string, len(group))
		for i, p := range group {
			key, values[i] = oneLabel(p.PodSelector)
		}
		selector := oneOf(key, values)
		out = append(out, policy.Peer{PodSelector: &selector, NamespaceSelector: group[0].NamespaceSelector})
	}
	return out
}

// oneLabel returns the label of a selector that consists of exactly one label.
func oneLabel(s *metav1.LabelSelector) (key, value string) {
	if len(s.MatchLabels) == 1 && len(s.MatchExpressions) == 0 {
		for key, value = range s.MatchLabels {
			return key, value
		}
	}
	return "", ""
}

// oneOf returns a selector for any of the values of a label.
func oneOf(key string, values []string) metav1.LabelSelector {
	slices.Sort(values)
	in := metav1.LabelSelectorRequirement{Key: key, Operator: metav1.LabelSelectorOpIn, Values: slices.Compact(values)}
	return metav1.LabelSelector{MatchExpressions: []metav1.LabelSelectorRequirement{in}}
}
