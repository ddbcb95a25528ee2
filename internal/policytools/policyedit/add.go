package policyedit

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/bulkhead-firewall/bulkhead/internal/text/manifest"
)

// ErrNotFound reports that the text does not contain the policy.
var ErrNotFound = errors.New("policy not found")

// Add appends rules, a YAML list, to one direction ("ingress" or "egress") of a policy. text may contain any number of
// documents. An empty namespace matches a policy that names none.
//
// It returns ErrNotFound, or an error if the text is not YAML or the rules would have to be inserted into a flow-style
// mapping.
func Add(text, kind, namespace, name, direction, rules string) (string, error) {
	documents := yaml.NewDecoder(strings.NewReader(text))
	for {
		var doc yaml.Node
		err := documents.Decode(&doc)
		if errors.Is(err, io.EOF) {
			return "", fmt.Errorf("%s %s/%s: %w", kind, namespace, name, ErrNotFound)
		}
		if err != nil {
			return "", err
		}
		if len(doc.Content) == 0 || !isPolicy(doc.Content[0], kind, namespace, name) {
			continue
		}
		edited, err := addToSpec(text, manifest.Value(doc.Content[0], "spec"), direction, rules)
		if err != nil {
			return "", fmt.Errorf("%s %s/%s: %w", kind, namespace, name, err)
		}
		return edited, nil
	}
}

// addToSpec inserts rules into text at the position of spec, which was parsed from text.
func addToSpec(text string, spec *yaml.Node, direction, rules string) (string, error) {
	if spec == nil || spec.Kind != yaml.MappingNode || spec.Style&yaml.FlowStyle != 0 {
		return "", errors.New("spec is not in YAML block style; add the rule by hand")
	}
	line, indent, err := insertionPoint(spec, direction)
	if err != nil {
		return "", err
	}
	key, list := manifest.Field(spec, direction)
	if list == nil {
		rules = direction + ":\n" + rules
	} else if len(list.Content) == 0 { // "egress: []"
		afterColon := key.Column - 1 + len(direction+":")
		text = cutLine(text, key.Line, afterColon)
	}
	rules = indented(rules, indent)
	if strings.Contains(text, "\r\n") {
		rules = strings.ReplaceAll(rules, "\n", "\r\n")
	}
	return insert(text, line, rules), nil
}

func isPolicy(doc *yaml.Node, kind, namespace, name string) bool {
	value := func(n *yaml.Node, key string) string {
		if v := manifest.Value(n, key); v != nil {
			return v.Value
		}
		return ""
	}
	meta := manifest.Value(doc, "metadata")
	if meta == nil {
		return false
	}
	docNamespace := value(meta, "namespace")
	if docNamespace == "" && namespace != "" {
		docNamespace = "default"
	}
	return value(doc, "kind") == kind && value(meta, "name") == name && docNamespace == namespace
}

// insertionPoint returns the line after which the rules are inserted, and their indentation.
func insertionPoint(spec *yaml.Node, direction string) (line, indent int, err error) {
	key, list := manifest.Field(spec, direction)
	switch {
	case list == nil:
		return lastLine(spec), spec.Column - 1, nil
	case len(list.Content) == 0:
		return key.Line, key.Column - 1, nil
	case list.Kind != yaml.SequenceNode || list.Style&yaml.FlowStyle != 0:
		return 0, 0, fmt.Errorf("spec.%s is not in YAML block style; add the rule by hand", direction)
	}
	return lastLine(list), list.Column - 1, nil
}

// lastLine returns the last line of a node.
func lastLine(n *yaml.Node) int {
	line := n.Line
	if n.Kind == yaml.ScalarNode && n.Style&(yaml.LiteralStyle|yaml.FoldedStyle) != 0 {
		line += strings.Count(strings.TrimRight(n.Value, "\n"), "\n") + 1
	}
	for _, c := range n.Content {
		line = max(line, lastLine(c))
	}
	return line
}

// cutLine shortens a line, counted from 1, to at most length bytes and its line ending.
func cutLine(text string, line, length int) string {
	lines := strings.SplitAfter(text, "\n")
	content := strings.TrimRight(lines[line-1], "\r\n")
	ending := lines[line-1][len(content):]
	lines[line-1] = content[:min(length, len(content))] + ending
	return strings.Join(lines, "")
}

func indented(text string, indent int) string {
	var b bytes.Buffer
	for line := range strings.Lines(text) {
		b.WriteString(strings.Repeat(" ", indent) + line)
	}
	return b.String()
}

// insert puts addition after a line of text.
func insert(text string, after int, addition string) string {
	if !strings.HasSuffix(text, "\n") {
		text += "\n"
	}
	lines := strings.SplitAfter(text, "\n")
	return strings.Join(lines[:after], "") + addition + strings.Join(lines[after:], "")
}
