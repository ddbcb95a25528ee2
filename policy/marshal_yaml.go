package policy

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

func render(doc *yaml.Node, comment []string) (text []byte, err error) {
	text, plain := plainYAML(doc)
	if !plain {
		text, err = libraryYAML(doc)
	}
	if c := commentOf(comment); c != "" && err == nil {
		text = append([]byte(c+"\n"), text...)
	}
	return text, err
}

func libraryYAML(doc *yaml.Node) ([]byte, error) {
	var out bytes.Buffer
	enc := yaml.NewEncoder(&out)
	enc.SetIndent(2)
	enc.CompactSeqIndent()
	if err := enc.Encode(doc); err != nil {
		return nil, err
	}
	if err := enc.Close(); err != nil {
		return nil, err
	}
	return out.Bytes(), nil
}

// commentOf formats lines as a YAML comment. An embedded line break starts a new comment line, so
// that no text can escape from the comment.
func commentOf(lines []string) string {
	var out []string
	for _, l := range lines {
		for _, part := range strings.FieldsFunc(l, isBreak) {
			out = append(out, "# "+strings.ToValidUTF8(part, "?"))
		}
	}
	return strings.Join(out, "\n")
}

// isBreak reports whether r is a line break in any YAML version, or a control character that YAML refuses.
func isBreak(r rune) bool {
	switch r {
	case '\t':
		return false
	case 0x2028, 0x2029, 0xfeff, 0xfffe, 0xffff:
		return true
	}
	return r < ' ' || (0x7f <= r && r <= 0x9f)
}

// mappingNode is a YAML mapping under construction.
type mappingNode struct{ *yaml.Node }

func mapping() mappingNode { return mappingNode{&yaml.Node{Kind: yaml.MappingNode, Tag: "!!map"}} }
func sequence() *yaml.Node { return &yaml.Node{Kind: yaml.SequenceNode, Tag: "!!seq"} }

// sequenceOf returns a YAML sequence with one node for each item.
func sequenceOf[T any](items []T, node func(T) *yaml.Node) *yaml.Node {
	out := sequence()
	for _, x := range items {
		out.Content = append(out.Content, node(x))
	}
	return out
}

func (m mappingNode) put(key string, value *yaml.Node) {
	m.Content = append(m.Content, str(key), value)
}

// putWord adds a string field unless its value is empty.
func (m mappingNode) putWord(key, word string) {
	if word != "" {
		m.put(key, str(word))
	}
}

func (m mappingNode) putMap(key string, values map[string]string) {
	if len(values) == 0 {
		return
	}
	inner := mapping()
	for _, k := range sortedKeys(values) {
		inner.put(k, str(values[k]))
	}
	m.put(key, inner.Node)
}

// yamlKeywords are the words that YAML 1.1 does not read as strings.
var yamlKeywords = []string{"y", "n", "yes", "no", "on", "off", "true", "false", "null"}

// str returns a string node, quoted if any YAML version would read it as another type.
func str(s string) *yaml.Node {
	isKeyword := func(word string) bool { return len(word) == len(s) && strings.EqualFold(word, s) }
	// This is a fast path, because Encode runs an emitter and a parser.
	startsWithLetter := s != "" && s[0] > '9' // isPlain allows only a digit or a letter here
	if startsWithLetter && isPlain(s) && !slices.ContainsFunc(yamlKeywords, isKeyword) {
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: s}
	}
	n := &yaml.Node{}
	if err := n.Encode(s); err != nil {
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: s, Style: yaml.DoubleQuotedStyle}
	}
	return n
}

func boolean(b bool) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!bool", Value: fmt.Sprint(b)}
}

func integer(i int32) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!int", Value: fmt.Sprint(i)}
}
