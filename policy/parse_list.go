package policy

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// hasItems reports whether an object has a list of items. A list of an unknown version may contain
// policies too.
func hasItems(n *yaml.Node) bool {
	for i := 0; i+1 < len(n.Content); i += 2 {
		if n.Content[i].Value == "items" {
			return n.Content[i+1].Kind == yaml.SequenceNode
		}
	}
	return false
}

// isList reports whether the object is a list of policies or a generic List.
func isList(kind string, version *yaml.Node) bool {
	item, ok := strings.CutSuffix(kind, "List")
	if !ok || version == nil {
		return false
	}
	if item == "" {
		return version.Value == "v1"
	}
	return slices.Contains(kinds, item) && slices.Contains(versionsOf(item), version.Value)
}

func (f *file) list(d *document, n *yaml.Node) {
	for i := 0; i+1 < len(n.Content); i += 2 {
		key := n.Content[i]
		value := n.Content[i+1]
		if key.Value != "items" || isNull(value) {
			continue
		}
		if value.Kind == yaml.SequenceNode {
			f.items(d, n, value)
		} else {
			f.addAt(d, value, "items: want a list, got %s", describe(value))
		}
	}
}

// items reads the objects in the field "items" of a list.
func (f *file) items(d *document, list, items *yaml.Node) {
	for i, item := range items.Content {
		if f.visited > maxFileNodes {
			return
		}
		inherit(item, list)
		if kind := child(item, "kind"); kind != nil && strings.HasSuffix(kind.Value, "List") {
			f.addAt(d, kind, "kind %s: a list within a list", shorten(kind.Value))
			continue
		}
		f.object(d, item, func() (string, error) { return itemText(d, items, i) })
	}
}

// inherit copies the kind and apiVersion of a typed list, such as NetworkPolicyList, into an item that omits them.
func inherit(item, list *yaml.Node) {
	kind, _ := strings.CutSuffix(child(list, "kind").Value, "List") // object has checked that the field exists
	if item.Kind != yaml.MappingNode || kind == "" {
		return
	}
	setDefault(item, "kind", kind)
	if version := child(list, "apiVersion"); version != nil {
		setDefault(item, "apiVersion", version.Value)
	}
}

// setDefault inserts a field at the start of a mapping that lacks it.
func setDefault(n *yaml.Node, key, value string) {
	if child(n, key) != nil {
		return
	}
	n.Content = append([]*yaml.Node{
		{Kind: yaml.ScalarNode, Tag: "!!str", Value: key, Line: n.Line, Column: n.Column},
		{Kind: yaml.ScalarNode, Tag: "!!str", Value: value, Line: n.Line, Column: n.Column},
	}, n.Content...)
}
