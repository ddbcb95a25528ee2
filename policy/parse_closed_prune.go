package policy

import (
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/util/validation"
)

// The API's schemas accept some peers and ports that the parser rejects although their meaning is clear: they match
// nothing. Upstream requires a rule to deny all traffic only if a peer has no known field, so these peers and ports are
// omitted instead.

// pruned returns a rule without the peers and ports that match nothing, or nil if the rule then matches nothing.
func pruned(rule map[string]any, allows bool) map[string]any {
	out := maps.Clone(rule)
	emptyPeer := func(x any) bool { return !allows && hasOnly(x, "domainNames", "dnsName") || hasEmptySelector(x) }
	for key, isEmpty := range map[string]func(any) bool{"from": emptyPeer, "to": emptyPeer, "ports": hasInvalidName, "protocols": hasInvalidName} {
		list, _ := rule[key].([]any)
		if len(list) == 0 {
			continue
		}
		if list = slices.DeleteFunc(slices.Clone(list), isEmpty); len(list) == 0 {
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

// hasEmptySelector reports whether a peer has a label selector that no object can satisfy.
func hasEmptySelector(x any) bool {
	fields, _ := x.(map[string]any)
	labels, _ := fields["matchLabels"].(map[string]any)
	for key, value := range labels {
		if text, ok := value.(string); ok && len(validation.IsQualifiedName(key))+len(validation.IsValidLabelValue(text)) > 0 {
			return true
		}
	}
	terms, _ := fields["matchExpressions"].([]any)
	for _, t := range terms {
		term, _ := t.(map[string]any)
		if values, isList := term["values"].([]any); term["operator"] == "In" && (term["values"] == nil || isList && len(values) == 0) {
			return true
		}
	}
	return slices.ContainsFunc([]string{"pods", "namespaces", "nodes", "remoteNodes", "podSelector", "namespaceSelector"}, func(key string) bool {
		return fields[key] != nil && hasEmptySelector(fields[key])
	})
}

// hasInvalidName reports whether a port has a name that no container port can have.
func hasInvalidName(x any) bool {
	fields, _ := x.(map[string]any)
	return slices.ContainsFunc([]string{"destinationNamedPort", "namedPort"}, func(key string) bool {
		name, _ := fields[key].(string)
		return len(fields) == 1 && name != "" && len(validation.IsValidPortName(name)) > 0
	})
}
