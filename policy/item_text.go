package policy

import (
	"strings"

	"go.yaml.in/yaml/v3"
)

// itemText returns the text of one list item. It extracts the original lines from the file if they parse to the same
// item, and otherwise re-encodes the item.
func itemText(d *document, items *yaml.Node, i int) (string, error) {
	item := items.Content[i]
	if text, ok := originalText(d, items, i); ok && parsesTo(text, item) {
		return text, nil
	}
	text, err := yaml.Marshal(item)
	return reencodedMark + string(text), err
}

// originalText cuts an item out of the lines of its document.
func originalText(d *document, items *yaml.Node, i int) (string, bool) {
	item := items.Content[i]
	if item.Kind != yaml.MappingNode || item.Column > maxIndent {
		return "", false
	}
	lines := d.rows()
	last := len(lines) // the last item extends to the end of the document
	if i+1 < len(items.Content) {
		last = min(items.Content[i+1].Line-1, len(lines))
	}
	cut := cutItem
	if item.Style&yaml.FlowStyle != 0 { // all JSON items use flow style
		cut = cutBraces
		last = min(last+1, len(lines)) // the next item may begin on the last line of this one
	}
	if item.Line < 1 || item.Line > last {
		return "", false
	}
	return cut(lines[item.Line-1:last], item.Column), true
}

func parsesTo(text string, want *yaml.Node) bool {
	var doc yaml.Node
	if err := yaml.Unmarshal([]byte(text), &doc); err != nil {
		return false
	}
	return len(doc.Content) == 1 && sameNodes(doc.Content[0], want, 0)
}

// cutItem extracts the block-style item that starts at a column, replacing the text before it on the first line with
// spaces.
func cutItem(lines []string, column int) string {
	var out strings.Builder
	for i, l := range lines {
		body := strings.TrimLeft(l, " ")
		indent := len(l) - len(body)
		switch {
		case i == 0 && len(l) >= column:
			out.WriteString(strings.Repeat(" ", column-1) + l[column-1:])
		case indent < column-1 && strings.TrimSpace(body) != "": // a line with less indentation ends the item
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
				at++ // skip the escaped character
			case quote != 0:
				if c == quote {
					quote = 0
				}
			case c == '"', c == '\'':
				quote = c
			case c == '{', c == '[':
				depth++
			case c == '}', c == ']':
				depth--
				if depth == 0 {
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
	sameValue := a.Kind == b.Kind && a.Value == b.Value && a.ShortTag() == b.ShortTag()
	if !sameValue || len(a.Content) != len(b.Content) || depth > 100 {
		return false
	}
	for i := range a.Content {
		if !sameNodes(a.Content[i], b.Content[i], depth+1) {
			return false
		}
	}
	return true
}
