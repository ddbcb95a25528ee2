package policy

import (
	"strings"

	"go.yaml.in/yaml/v3"
)

// maxPlainKey is the length above which the YAML library writes a key as "? key".
const maxPlainKey = 128

// plainWriter writes a document that needs no quoting, producing the same bytes as the YAML library. The library
// allocates about a kilobyte per word, which dominated the time needed to generate thousands of policies.
type plainWriter struct {
	out         []byte
	unsupported bool // the document needs the library
}

// plainYAML returns the text of a document. It returns false if the document has a value that needs
// quoting, or a comment anywhere but on a list item.
func plainYAML(doc *yaml.Node) ([]byte, bool) {
	var w plainWriter
	w.mapping(doc, 0)
	return w.out, !w.unsupported && isBlock(doc) && doc.HeadComment == ""
}

func isBlock(n *yaml.Node) bool { return len(n.Content) > 0 && n.Style != yaml.FlowStyle }

// isPlain reports whether s consists only of characters that have no special meaning in YAML.
func isPlain(s string) bool {
	for i, c := range []byte(s) {
		isSeparator := c == '-' || c == '_' || c == '.' || c == '/'
		if !isAlphanumeric(c) && (i == 0 || !isSeparator) {
			return false
		}
	}
	return s != ""
}

func isAlphanumeric(c byte) bool {
	return ('a' <= c && c <= 'z') || ('A' <= c && c <= 'Z') || ('0' <= c && c <= '9')
}

// require marks the document as unsupported unless a condition holds.
func (w *plainWriter) require(condition bool) {
	if !condition {
		w.unsupported = true
	}
}

func (w *plainWriter) write(s string) { w.out = append(w.out, s...) }

func (w *plainWriter) indent(width int) {
	for range width {
		w.out = append(w.out, ' ')
	}
}

// mapping writes a block mapping. The first key continues the current line.
func (w *plainWriter) mapping(n *yaml.Node, indent int) {
	for i := 0; i+1 < len(n.Content); i += 2 {
		if i > 0 {
			w.indent(indent)
		}
		w.key(n.Content[i])
		value := n.Content[i+1]
		w.require(value.HeadComment == "")
		switch {
		case !isBlock(value):
			w.write(" ")
			w.flow(value)
			w.write("\n")
		case value.Kind == yaml.SequenceNode:
			w.write("\n")
			w.sequence(value, indent)
		default:
			w.write("\n")
			w.indent(indent + 2)
			w.mapping(value, indent+2)
		}
	}
}

func (w *plainWriter) sequence(n *yaml.Node, indent int) {
	for _, item := range n.Content {
		for line := range strings.Lines(item.HeadComment) {
			w.indent(indent)
			w.write(strings.TrimSuffix(line, "\n") + "\n")
		}
		w.indent(indent)
		w.write("- ")
		if isBlock(item) {
			w.require(item.Kind == yaml.MappingNode)
			w.mapping(item, indent+2)
		} else {
			w.flow(item)
			w.write("\n")
		}
	}
}

func (w *plainWriter) key(n *yaml.Node) {
	w.require(len(n.Value) <= maxPlainKey)
	w.flow(n)
	w.write(":")
}

// flow writes a node on the current line.
func (w *plainWriter) flow(n *yaml.Node) {
	if n.Kind == yaml.ScalarNode {
		w.require(n.Style == 0 && isPlain(n.Value))
		w.write(n.Value)
		return
	}
	isMapping := n.Kind == yaml.MappingNode
	brackets := "[]"
	if isMapping {
		brackets = "{}"
	}
	w.write(brackets[:1])
	for i, c := range n.Content {
		w.require(c.HeadComment == "")
		isKey := isMapping && i%2 == 0
		if i > 0 && (isKey || !isMapping) {
			w.write(", ")
		}
		if isKey {
			w.key(c)
			w.write(" ")
		} else {
			w.flow(c)
		}
	}
	w.write(brackets[1:])
}
