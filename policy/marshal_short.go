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

func compactRule(rule *yaml.Node, indent int) {
	several := false
	for i := 0; i+1 < len(rule.Content); i += 2 {
		key := rule.Content[i].Value
		several = several || (key == "from" || key == "to") && len(rule.Content[i+1].Content) > 1
	}
	if !several && len(rule.Content) > 2 && oneLine(rule, indent) {
		return
	}
	for i := 0; i+1 < len(rule.Content); i += 2 {
		key := rule.Content[i].Value
		value := rule.Content[i+1]
		if key != "from" && key != "to" || !several && oneLine(value, indent+len(key)+2) {
			oneLine(value, indent+len(key)+2)
			continue
		}
		for _, peer := range value.Content {
			if !oneLine(peer, indent+2) {
				compact(peer, indent+2)
			}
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
