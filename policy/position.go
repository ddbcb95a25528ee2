package policy

import (
	"bytes"
	"fmt"
	"reflect"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/bulkhead-firewall/bulkhead/internal/text/manifest"
)

// reencodedMark marks the text of a policy that was re-encoded because it could not be extracted from its list. The line numbers
// of such a text do not correspond to those of the file.
const reencodedMark = "# Printed anew from a list.\n"

// At returns the position of a field in the policy's file, such as "shop.yaml:14:9". path refers to the Policy, as in
// "spec.ingress[0].from[1].ipBlock.cidr". For a missing field, it returns the position of the nearest ancestor. The
// result is empty if the policy has no file.
func (p *Policy) At(path string) string { return p.Positions().At(path) }

// Positions returns the positions of all fields. It parses the policy's text again, so that active policies need not
// keep them.
func (p *Policy) Positions() *Positions {
	ps := &Positions{source: p.Source}
	file, first, ok := manifest.CutSource(p.Source)
	if !ok || strings.HasPrefix(p.Text, reencodedMark) {
		return ps
	}
	var root yaml.Node
	if yaml.NewDecoder(bytes.NewReader([]byte(p.Text))).Decode(&root) != nil || len(root.Content) == 0 {
		return ps
	}
	dec := &decoder{nodes: map[string]*yaml.Node{}, plain: true}
	r := targetOf(p.Kind)
	dec.value(root.Content[0], reflect.ValueOf(r.into).Elem(), "")
	_, c := r.convert()
	ps.places = c.places
	ps.file = file
	ps.first = first - root.Content[0].Line
	ps.nodes = dec
	return ps
}

// Positions holds the positions of a policy's fields.
type Positions struct {
	source string
	file   string
	first  int // the offset from lines of the text to lines of the file
	nodes  *decoder
	places map[string]string
}

// At is like [Policy.At].
func (ps *Positions) At(path string) string {
	if ps.nodes == nil {
		return ps.source
	}
	n := ps.nodes.node(inDocument(ps.places, path))
	if n == nil {
		return ps.source
	}
	return fmt.Sprintf("%s:%d:%d", ps.file, n.Line+ps.first, max(n.Column, 1))
}

// inDocument translates a field path of the Policy to that of the document, using its longest
// prefix in places.
func inDocument(places map[string]string, path string) string {
	for head := path; head != ""; {
		if there, ok := places[head]; ok {
			return there + path[len(head):]
		}
		head = head[:max(strings.LastIndexAny(head, ".["), 0)]
	}
	return path
}

// itemText returns the text of one list item. It extracts the original lines from the file if they parse to the same
// item, and otherwise re-encodes the item.
func itemText(d *document, items *yaml.Node, i int) (string, error) {
	item := items.Content[i]
	last := -1 // the last item extends to the end of the document
	if i+1 < len(items.Content) {
		last = items.Content[i+1].Line - 1
	}
	if item.Kind == yaml.MappingNode && item.Column <= maxIndent {
		lines := d.rows()
		if last < 0 || last > len(lines) {
			last = len(lines)
		}
		cut := cutItem
		if item.Style&yaml.FlowStyle != 0 { // all JSON items use flow style
			cut, last = cutBraces, min(last+1, len(lines)) // the next item may begin on the last line of this one
		}
		if item.Line >= 1 && item.Line <= last {
			text := cut(lines[item.Line-1:last], item.Column)
			var again yaml.Node
			if yaml.Unmarshal([]byte(text), &again) == nil && len(again.Content) == 1 && sameNodes(again.Content[0], item, 0) {
				return text, nil
			}
		}
	}
	text, err := yaml.Marshal(item)
	return reencodedMark + string(text), err
}

// cutItem extracts the block-style item that starts at a column, replacing the text before it on the first line with
// spaces.
func cutItem(lines []string, column int) string {
	var out strings.Builder
	for i, l := range lines {
		switch body := strings.TrimLeft(l, " "); {
		case i == 0 && len(l) >= column:
			out.WriteString(strings.Repeat(" ", column-1) + l[column-1:])
		case len(l)-len(body) < column-1 && strings.TrimSpace(body) != "":
			return out.String()
		default:
			out.WriteString(l)
		}
	}
	return out.String()
}

// maxIndent is the highest starting column at which an item's original text is extracted. It excludes lists written on
// one long line.
const maxIndent = 200

// cutBraces extracts the flow mapping that starts at a column.
func cutBraces(lines []string, column int) string {
	var out strings.Builder
	depth := 0
	quote := byte(0)
	for i, l := range lines {
		start := 0
		if i == 0 {
			start = min(column-1, len(l))
			out.WriteString(strings.Repeat(" ", start))
		}
		for at := start; at < len(l); at++ {
			switch c := l[at]; {
			case quote == '"' && c == '\\':
				at++
			case quote != 0:
				if c == quote {
					quote = 0
				}
			case c == '"', c == '\'':
				quote = c
			case c == '{', c == '[':
				depth++
			case c == '}', c == ']':
				if depth--; depth == 0 {
					out.WriteString(l[start:at+1] + "\n")
					return out.String()
				}
			}
		}
		out.WriteString(l[start:])
	}
	return out.String()
}

// sameNodes reports whether two YAML trees are equal. An alias of an anchor outside the tree makes
// them differ.
func sameNodes(a, b *yaml.Node, depth int) bool {
	if a.Kind != b.Kind || a.Value != b.Value || a.ShortTag() != b.ShortTag() || len(a.Content) != len(b.Content) || depth > 100 {
		return false
	}
	for i := range a.Content {
		if !sameNodes(a.Content[i], b.Content[i], depth+1) {
			return false
		}
	}
	return true
}
