package policy

import (
	"strings"

	"go.yaml.in/yaml/v3"
)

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
			flowIfFits(value, indent+len(key)+len(": "))
		}
	}
}

// compactRule puts a rule on one line if it fits and has several fields and at most one peer. Otherwise it puts each
// field or peer that fits on a line of its own.
func compactRule(rule *yaml.Node, indent int) {
	severalPeers := false
	for i := 0; i+1 < len(rule.Content); i += 2 {
		if isPeersKey(rule.Content[i].Value) && len(rule.Content[i+1].Content) > 1 {
			severalPeers = true
		}
	}
	severalFields := len(rule.Content) > 2 // each field is two nodes, its key and its value
	if !severalPeers && severalFields && fitsOnLine(rule, indent) {
		rule.Style = yaml.FlowStyle
		return
	}
	for i := 0; i+1 < len(rule.Content); i += 2 {
		key := rule.Content[i].Value
		value := rule.Content[i+1]
		column := indent + len(key+": ")
		switch {
		case !isPeersKey(key):
			flowIfFits(value, column)
		case !severalPeers && fitsOnLine(value, column):
			value.Style = yaml.FlowStyle
		default:
			compactPeers(value, indent+2)
		}
	}
}

func isPeersKey(key string) bool { return key == "from" || key == "to" }

// compactPeers puts each peer of a list on one line, or else each of its fields.
func compactPeers(list *yaml.Node, indent int) {
	for _, peer := range list.Content {
		if fitsOnLine(peer, indent) {
			peer.Style = yaml.FlowStyle
		} else {
			compact(peer, indent)
		}
	}
}

// flowIfFits switches a node to flow style if it fits on a line.
func flowIfFits(n *yaml.Node, indent int) {
	if fitsOnLine(n, indent) {
		n.Style = yaml.FlowStyle
	}
}

// fitsOnLine reports whether a node is a map or list that fits on one line in flow style.
func fitsOnLine(n *yaml.Node, indent int) bool {
	return n.Kind != yaml.ScalarNode && indent+width(n) <= lineWidth
}

// width returns the length of a node in flow style, without quotes.
func width(n *yaml.Node) int {
	if n.Kind == yaml.ScalarNode {
		if strings.Contains(n.Value, "\n") {
			return lineWidth // several lines are readable only in block style
		}
		return len(n.Value)
	}
	w := 2 // brackets; each item but the last is followed by ": " or ", "
	for _, c := range n.Content {
		w += width(c) + 2
	}
	return max(w-2, 2)
}
