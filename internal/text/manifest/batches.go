package manifest

import (
	"bytes"
	"iter"
	"slices"
)

// batchBytes is the size at which a batch of items ends.
const batchBytes = 256 << 10

// Batches is [Split] for reading. It replaces a list that is too large to be parsed at once, such as the dump of a cluster,
// by short lists of the same kind. Their items keep their line numbers, but cannot refer to the anchors of other batches.
func Batches(text []byte) iter.Seq[Document] {
	return func(yield func(Document) bool) {
		for _, d := range Split(text) {
			l := d.largeList()
			if l == nil {
				if !yield(d) {
					return
				}
				continue
			}

			line, counted := d.Line-bytes.Count(l.opening, []byte{'\n'}), 0
			for items := l.items; len(items) > 0; {
				n := 1
				for n < len(items) && items[n].end-items[0].start < batchBytes {
					n++
				}
				start := items[0].start
				line += bytes.Count(d.Text[counted:start], []byte{'\n'})
				counted = start
				if !yield(Document{slices.Concat(l.opening, d.Text[start:items[n-1].end], l.closing), line}) {
					return
				}
				items = items[n:]
			}
		}
	}
}

// list is the outline of a Kubernetes list or of a bare sequence.
type list struct {
	items            []span
	opening, closing []byte // they make a list of some items
}

// largeList returns the outline of a list that [Document.Root] would refuse, and nil for any other document.
func (d Document) largeList() *list {
	if !isTooLarge(d.Text) {
		return nil
	}
	return d.outline()
}

// outline returns the outline of a list that has items, and nil for any other document.
func (d Document) outline() *list {
	outline := outlineYAML
	if looksLikeJSON(d.Text) {
		outline = outlineJSON
	}
	if l := outline(d.Text); l != nil && len(l.items) > 0 {
		return l
	}
	return nil
}

// outlineYAML finds the items of a list in block style by their indentation.
func outlineYAML(text []byte) *list {
	l := &list{}
	bare, inItems, isList := true, true, false
	indent, end := -1, 0
	for row := range bytes.Lines(text) {
		start := end
		end += len(row)
		content := bytes.TrimLeft(row, " ")
		depth := len(row) - len(content)
		isItem := len(content) > 1 && content[0] == '-' && content[1] <= ' '

		switch {
		case inItems && isItem && (indent < 0 || depth == indent):
			indent = depth
			l.items = append(l.items, span{start, end})
		case depth > 0 || row[0] <= ' ' || row[0] == '#' || isMarker(row, "---") || isMarker(row, "..."):
			if inItems && indent >= 0 {
				l.items[len(l.items)-1].end = end
			} else if inItems && len(content) > 0 && content[0] > ' ' && content[0] != '#' && depth > 0 {
				return nil // the items are no sequence
			}
		default:
			key, value, _ := bytes.Cut(row, []byte(":"))
			value, _, _ = bytes.Cut(value, []byte(" #"))
			value = bytes.Trim(value, "\"' \t\r\n")
			inItems = string(key) == "items"
			if len(l.items) > 0 && (bare || inItems) || inItems && len(value) > 0 {
				return nil
			}
			bare = false
			if string(key) == "apiVersion" || string(key) == "kind" {
				l.opening = append(append(l.opening, bytes.TrimRight(row, "\r\n")...), '\n')
				isList = isList || string(key) == "kind" && bytes.HasSuffix(value, []byte("List"))
			}
		}
	}

	if bare {
		return l
	}
	if !isList {
		return nil
	}
	l.opening = append(l.opening, "items:\n"...)
	return l
}

// outlineJSON finds the items of a list by their brackets. It returns nil unless the list is complete.
func outlineJSON(text []byte) *list {
	start := bytes.IndexAny(text, "{[")
	members, end := splitCollection(text, start)
	if end < 0 || len(bytes.TrimSpace(text[end:])) > 0 {
		return nil
	}
	if text[start] == '[' {
		return &list{items: members, opening: []byte("[\n"), closing: []byte("]")}
	}

	l := &list{opening: []byte("{"), closing: []byte("]}")}
	isList := false
	for _, m := range members {
		key, value, _ := bytes.Cut(text[m.start:m.end], []byte(":"))
		switch key := string(bytes.Trim(key, "\" \r\n")); {
		case key == "items" && bytes.HasPrefix(bytes.TrimSpace(value), []byte("[")):
			l.items, _ = splitCollection(text, m.start+bytes.IndexByte(text[m.start:], '['))
		case key == "apiVersion" || key == "kind":
			l.opening = append(append(l.opening, text[m.start:m.end]...), ',')
			isList = isList || key == "kind" && bytes.HasSuffix(bytes.Trim(value, "\" \r\n"), []byte("List"))
		}
	}
	if !isList {
		return nil
	}
	l.opening = append(l.opening, "\"items\": [\n"...)
	return l
}

// splitCollection returns the members of the JSON object or array that begins at an offset, and the offset after it. That is
// negative if the collection is not closed. It validates nothing else.
func splitCollection(text []byte, start int) (members []span, end int) {
	depth := 0
	from := start + 1
	for i := start; i < len(text); i++ {
		switch c := text[i]; c {
		case '"':
			for i++; i < len(text) && text[i] != '"'; i++ {
				if text[i] == '\\' {
					i++
				}
			}
		case '{', '[':
			depth++
		case '}', ']', ',':
			if depth == 1 {
				if len(bytes.TrimSpace(text[from:i])) > 0 {
					members = append(members, span{from, i})
				}
				from = i + 1
			}
			if c != ',' {
				if depth--; depth == 0 {
					return members, i + 1
				}
			}
		}
	}
	return nil, -1
}

// isOneCollection reports whether a text that looks like JSON has nothing after its first value.
func isOneCollection(text []byte) bool {
	_, end := splitCollection(text, bytes.IndexAny(text, "{["))
	return end >= 0 && len(bytes.TrimSpace(text[end:])) == 0
}
