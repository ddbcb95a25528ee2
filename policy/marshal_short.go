package policy

import "go.yaml.in/yaml/v3"

// lineWidth is the maximum length of a line in flow style.
const lineWidth = 110

// compact puts the maps and lists of a document on one line where they fit. The document, its spec, lists of rules and
// lists of several peers stay in block style.
func compact(n *yaml.Node, indent int) {
	for i := 0; i+1 < len(n.Content); i += 2 {
		key := n.Content[i].Value
		value := n.Content[i+1]
		switch {
		case key == "spec":
			compact(value, indent+2)
		case key == "ingress" || key == "egress":
			for _, rule := range value.Content {
				compactRule(rule, indent+2)
			}
		default:
			oneLine(value, indent+len(key)+2)
		}
	}
}

// compactRule puts a rule on one line if it has several fields and at most one peer, and otherwise each of its parts.
func compactRule(rule *yaml.Node, indent int) {
	severalPeers := false
	for i := 0; i+1 < len(rule.Content); i += 2 {
		if isPeersKey(rule.Content[i].Value) && len(rule.Content[i+1].Content) > 1 {
			severalPeers = true
		}
	}
	if !severalPeers && len(rule.Content) > 2 && oneLine(rule, indent) {
		return
	}
	for i := 0; i+1 < len(rule.Content); i += 2 {
		key := rule.Content[i].Value
		value := rule.Content[i+1]
		column := indent + len(key+": ")
		if !isPeersKey(key) {
			oneLine(value, column)
		} else if severalPeers || !oneLine(value, column) {
			compactPeers(value, indent+2)
		}
	}
}

func isPeersKey(key string) bool { return key == "from" || key == "to" }

// compactPeers puts each peer of a list on one line, or else each of its fields.
func compactPeers(list *yaml.Node, indent int) {
	for _, peer := range list.Content {
		if !oneLine(peer, indent) {
			compact(peer, indent)
		}
	}
}

// oneLine switches a node to flow style if it fits on a line, and reports whether it did.
func oneLine(n *yaml.Node, indent int) bool {
	if n.Kind == yaml.ScalarNode || indent+width(n) > lineWidth {
		return false
	}
	n.Style = yaml.FlowStyle
	return true
}

// width returns the length of a node in flow style, without quotes.
func width(n *yaml.Node) int {
	if n.Kind == yaml.ScalarNode {
		return len(n.Value)
	}
	w := 2 // brackets; each item but the last is followed by ": " or ", "
	for _, c := range n.Content {
		w += width(c) + 2
	}
	return max(w-2, 2)
}
