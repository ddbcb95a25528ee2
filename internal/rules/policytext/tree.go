package policytext

import (
	"cmp"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/bulkhead-firewall/bulkhead/internal/text/manifest"
)

// merge returns the user's node with the differences between two canonical nodes, of which old has the same meaning as
// the user's. It modifies no node, and shares those that stay, by which splice recognizes them.
func merge(user, old, fresh *yaml.Node) *yaml.Node {
	switch {
	case user == nil || old == nil:
		return fresh
	case valueOf(old) == valueOf(fresh):
		return user
	case user.Kind == yaml.MappingNode && fresh.Kind == yaml.MappingNode:
		return mergeFields(user, old, fresh)
	case user.Kind == yaml.SequenceNode && len(user.Content) == len(old.Content):
		return mergeItems(user, old, fresh)
	}
	return fresh
}

func mergeFields(user, old, fresh *yaml.Node) *yaml.Node {
	out := *user
	out.Content = nil
	for field := range slices.Chunk(user.Content, 2) {
		key, value := field[0], field[1]
		switch before, after := at(old, key.Value), at(fresh, key.Value); {
		case after != nil:
			out.Content = append(out.Content, key, merge(value, before, after))
		case before == nil: // a default, or a field that the canonical form omits
			out.Content = append(out.Content, key, value)
		}
	}

	for field := range slices.Chunk(fresh.Content, 2) {
		name := field[0].Value
		if at(user, name) == nil && valueOf(at(old, name)) != valueOf(field[1]) {
			out.Content = append(out.Content, field...)
			out.Style &= fresh.Style // it may no longer fit on a line
		}
	}
	return &out
}

func mergeItems(user, old, fresh *yaml.Node) *yaml.Node {
	written := map[string][]int{}
	for i, item := range old.Content {
		value := valueOf(item)
		written[value] = append(written[value], i)
	}

	out := *user
	if len(fresh.Content) == 0 || len(fresh.Content) > len(old.Content) {
		out.Style &= fresh.Style
	}
	out.Content = slices.Clone(fresh.Content)
	gone := slices.Clone(old.Content) // nil for those that stay
	for i, item := range fresh.Content {
		if value := valueOf(item); len(written[value]) > 0 {
			out.Content[i] = user.Content[written[value][0]]
			gone[written[value][0]] = nil
			written[value] = written[value][1:]
		}
	}

	// A rule that has lost some peers or ports keeps the comments on the others.
	for i, item := range fresh.Content {
		if out.Content[i] != item {
			continue
		}
		if from := slices.IndexFunc(gone, func(o *yaml.Node) bool { return remainsOf(item, o) }); from >= 0 {
			rest := *merge(user.Content[from], old.Content[from], item)
			rest.HeadComment = cmp.Or(item.HeadComment, rest.HeadComment)
			out.Content[i] = &rest
		}
	}
	return &out
}

// remainsOf reports whether two canonical nodes differ only in their lists, each of which has kept an item. old may be nil.
func remainsOf(fresh, old *yaml.Node) bool {
	switch {
	case old == nil || old.Kind != fresh.Kind || old.Value != fresh.Value:
		return false
	case fresh.Kind == yaml.SequenceNode:
		return slices.ContainsFunc(fresh.Content, func(item *yaml.Node) bool {
			return slices.ContainsFunc(old.Content, func(o *yaml.Node) bool { return remainsOf(item, o) })
		})
	}
	return slices.EqualFunc(fresh.Content, old.Content, remainsOf)
}

// valueOf returns a text that is equal for canonical nodes with the same content.
func valueOf(n *yaml.Node) string {
	if n == nil {
		return ""
	}
	parts := []string{n.Tag, strconv.Quote(n.Value)}
	for _, child := range n.Content {
		parts = append(parts, "(", valueOf(child), ")")
	}
	return strings.Join(parts, "")
}

// at returns the value at a path of keys, or nil.
func at(n *yaml.Node, path ...string) *yaml.Node {
	for _, key := range path {
		if n == nil {
			break
		}
		n = manifest.Value(n, key)
	}
	return n
}

func itemsOf(n *yaml.Node) []*yaml.Node {
	if n == nil {
		return nil
	}
	return n.Content
}

// encode returns a node as YAML, or "" if it is invalid.
func encode(n *yaml.Node) string {
	var out strings.Builder
	e := yaml.NewEncoder(&out)
	e.SetIndent(2)
	e.CompactSeqIndent()
	if e.Encode(n) != nil || e.Close() != nil {
		return ""
	}
	return out.String()
}

// encodeLike is like encode, but returns JSON if the document is JSON.
func encodeLike(document string, n *yaml.Node) string {
	var value any
	if !json.Valid([]byte(document)) || n.Decode(&value) != nil {
		return encode(n)
	}
	text, _ := json.MarshalIndent(value, "", "  ") // the caller rejects an empty result
	return string(text) + "\n"
}
