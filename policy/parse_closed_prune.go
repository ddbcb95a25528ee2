package policy

import (
	"encoding/json"
	"maps"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"
)

// The API's schemas accept some peers and ports that the parser rejects, such as invalid selectors. In other engines they
// match nothing. [ParseClosed] therefore omits them, instead of replacing their rule with a denial of all traffic. The
// Network Policy API requires that denial only for a peer that has no known field.

// pruned returns a rule without the peers and ports that match nothing, or nil if the rule then matches nothing.
func pruned(rule map[string]any, allows bool) map[string]any {
	out := maps.Clone(rule)
	emptyPeer := func(x any) bool {
		deniesName := !allows && hasOnly(x, "domainNames", "dnsName")
		return deniesName || hasInvalidSelector(x)
	}
	matchesNothing := map[string]func(any) bool{"from": emptyPeer, "to": emptyPeer, "ports": hasInvalidName, "protocols": hasInvalidName}
	for key, isEmpty := range matchesNothing {
		list, _ := rule[key].([]any)
		if len(list) == 0 {
			continue
		}
		list = slices.DeleteFunc(slices.Clone(list), isEmpty)
		if len(list) == 0 {
			return nil
		}
		out[key] = list
	}
	return out
}

// hasOnly reports whether an object has exactly one field, which is one of keys.
func hasOnly(x any, keys ...string) bool {
	fields, _ := x.(map[string]any)
	return len(fields) == 1 && slices.ContainsFunc(keys, func(key string) bool { return fields[key] != nil })
}

// hasInvalidSelector reports whether a peer has a label selector that Kubernetes rejects.
func hasInvalidSelector(x any) bool {
	fields, _ := x.(map[string]any)
	var selector metav1.LabelSelector
	if text, err := json.Marshal(fields); err == nil && json.Unmarshal(text, &selector) == nil {
		if _, err := metav1.LabelSelectorAsSelector(&selector); err != nil {
			return true
		}
	}
	selectorKeys := []string{"pods", "namespaces", "nodes", "remoteNodes", "podSelector", "namespaceSelector"}
	return slices.ContainsFunc(selectorKeys, func(key string) bool {
		return fields[key] != nil && hasInvalidSelector(fields[key])
	})
}

// hasInvalidName reports whether a port has a name that is not valid for a container port.
func hasInvalidName(x any) bool {
	fields, _ := x.(map[string]any)
	return slices.ContainsFunc([]string{"destinationNamedPort", "namedPort"}, func(key string) bool {
		name, _ := fields[key].(string)
		return len(fields) == 1 && name != "" && len(validation.IsValidPortName(name)) > 0
	})
}
