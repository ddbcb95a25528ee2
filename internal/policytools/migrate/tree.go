package migrate

import (
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// tree is a decoded value and its line. A converter keeps all objects of a cluster, and a syntax tree with its decoded
// maps would take ten times as much memory.
type tree struct {
	key  string // in its mapping
	data any    // a scalar, a mapping or a sequence; nil if absent or null
	line int    // in the document: the value's own, or that of its nearest ancestor that is written out
}

type (
	mapping  []tree // sorted by key
	sequence []tree
)

// newTree combines a node with the result of decoding it, in which aliases and merge keys are resolved.
func newTree(key string, decoded any, n *yaml.Node) tree {
	t := tree{key: key, data: decoded, line: n.Line}
	switch decoded := decoded.(type) {
	case map[string]any:
		fields := make(mapping, 0, len(decoded))
		for _, key := range slices.Sorted(maps.Keys(decoded)) {
			fields = append(fields, newTree(key, decoded[key], child(n, key)))
		}
		t.data = fields
	case []any:
		items := make(sequence, len(decoded))
		for i := range decoded {
			item := n
			if n.Kind == yaml.SequenceNode && i < len(n.Content) {
				item = n.Content[i]
			}
			items[i] = newTree("", decoded[i], item)
		}
		t.data = items
	}
	return t
}

func (m mapping) find(key string) (t tree, found bool) {
	i, found := slices.BinarySearchFunc(m, key, func(t tree, key string) int { return strings.Compare(t.key, key) })
	if !found {
		return tree{}, false
	}
	return m[i], true
}

// plain returns the value as it was decoded, without lines.
func (t tree) plain() any {
	switch data := t.data.(type) {
	case mapping:
		fields := make(map[string]any, len(data))
		for _, field := range data {
			fields[field.key] = field.plain()
		}
		return fields
	case sequence:
		items := make([]any, len(data))
		for i, item := range data {
			items[i] = item.plain()
		}
		return items
	}
	return t.data
}
