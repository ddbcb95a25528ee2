package policy

import (
	"go.yaml.in/yaml/v3"

	"github.com/bulkhead-firewall/bulkhead/internal/text/manifest"
)

type field struct{ key, value *yaml.Node }

// fields lists a mapping's keys and values, including merged ones ("<<"). An explicit key overrides a merged one, and a
// repeated key is an error.
func (d *decoder) fields(n *yaml.Node) []field {
	var out []field
	var merged []*yaml.Node
	seen := map[string]bool{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		at := n.Content[i]
		value := n.Content[i+1]
		if at.ShortTag() == "!!merge" {
			merged = append(merged, value)
			continue
		}
		key, ok := d.key(at)
		switch {
		case !ok && at.Kind == yaml.MappingNode:
			d.add(n, "this is %s", unrendered)
		case !ok:
			d.add(at, "the key is %s; write it in quotes if text is meant", describe(at))
		case seen[key]:
			hint := ""
			if key == "apiVersion" {
				hint = "; is a --- separator missing above it?"
			}
			d.add(at, "%q is given twice%s", key, hint)
		default:
			seen[key] = true
			out = append(out, field{keyAt(at, key), value})
		}
	}
	for _, m := range merged {
		d.merge(m, seen, &out, 0)
	}
	return out
}

// key returns a key's text. It refuses words that Kubernetes reads as booleans, because the API server would turn "on"
// into "true".
func (d *decoder) key(n *yaml.Node) (string, bool) {
	if n.Kind == yaml.AliasNode {
		n = n.Alias
	}
	if n.Kind == yaml.ScalarNode && n.ShortTag() == "!!str" {
		return n.Value, d.tag(n) == "!!str"
	}
	return manifest.Key(n)
}

// keyAt returns a string node at the position of a key, which may be an alias or another type.
func keyAt(at *yaml.Node, text string) *yaml.Node {
	if at.Kind != yaml.AliasNode && at.Value == text {
		return at
	}
	return &yaml.Node{Kind: yaml.ScalarNode, Value: text, Line: at.Line, Column: at.Column}
}

// maxMerges limits the nesting of merge keys.
const maxMerges = 8

// merge appends to out the fields of a merged mapping, or list of mappings, that were not seen yet.
func (d *decoder) merge(m *yaml.Node, seen map[string]bool, out *[]field, depth int) {
	at := m
	if m.Kind == yaml.AliasNode {
		m = m.Alias
	}
	switch {
	case depth > maxMerges:
		d.add(at, "merge keys within merge keys, more than %d deep", maxMerges)
	case m.Kind == yaml.SequenceNode:
		for _, item := range m.Content {
			d.merge(item, seen, out, depth+1)
		}
	case m.Kind != yaml.MappingNode:
		d.add(at, "want a mapping to merge, got %s", describe(m))
	default:
		for i := 0; i+1 < len(m.Content); i += 2 {
			key := m.Content[i]
			d.visited++
			if d.visited > maxNodes {
				return
			}
			if key.Kind == yaml.ScalarNode && key.ShortTag() == "!!merge" {
				d.merge(m.Content[i+1], seen, out, depth+1)
			} else if text, ok := d.key(key); ok && !seen[text] {
				seen[text] = true
				*out = append(*out, field{keyAt(key, text), m.Content[i+1]})
			}
		}
	}
}
