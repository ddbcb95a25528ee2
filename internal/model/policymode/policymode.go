// Package policymode writes the mode that a policy carries into its text. It changes no other line, so that the commit
// that enforces a policy can be reviewed at a glance, and reverted after later edits of the rules.
package policymode

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Of returns the mode that a policy in a text carries. It is Learn if there is none.
func Of(text string, key policy.Key) policy.Mode {
	list, _ := policy.ParseAmong(key.Name, []byte(text)) // an invalid text carries nothing
	for i := range list {
		if list[i].Key() == key && !list[i].Shadow {
			return list[i].WorkloadMode()
		}
	}
	return policy.Learn
}

// Set returns a text in which one policy carries a mode. The text may have further documents.
func Set(text string, key policy.Key, mode policy.Mode) (string, error) {
	if Of(text, key) == mode {
		return text, nil
	}
	for decoder := yaml.NewDecoder(strings.NewReader(text)); ; {
		var doc yaml.Node
		if decoder.Decode(&doc) != nil {
			return "", fmt.Errorf("%s: its mode cannot be written; give it the annotation %s: %s by hand",
				key, policy.WorkloadModeAnnotation, mode)
		}
		// Parsing the result rules out the edits that unusual YAML, such as an alias, makes wrong.
		if metadata := metadataOf(doc.Content[0], key); metadata != nil {
			if next := annotate(text, metadata, mode.String()); Of(next, key) == mode {
				return next, nil
			}
		}
	}
}

// metadataOf returns the metadata of a policy in an object or a List, or nil.
func metadataOf(object *yaml.Node, key policy.Key) *yaml.Node {
	for _, item := range field(object, "items").Content {
		if metadata := metadataOf(item, key); metadata != nil {
			return metadata
		}
	}
	metadata := field(object, "metadata")
	inNamespace := key.Namespace == "" || key.Namespace == cmp.Or(field(metadata, "namespace").Value, policy.DefaultNamespace)
	if field(object, "kind").Value == key.Kind && field(metadata, "name").Value == key.Name && inNamespace {
		return metadata
	}
	return nil
}

// field returns the value of a key, or a zero node.
func field(mapping *yaml.Node, key string) *yaml.Node {
	for i := 0; mapping.Kind == yaml.MappingNode && i < len(mapping.Content); i += 2 {
		if mapping.Content[i].Value == key {
			return mapping.Content[i+1]
		}
	}
	return &yaml.Node{}
}

func annotate(text string, metadata *yaml.Node, mode string) string {
	annotations := field(metadata, "annotations")
	line := policy.WorkloadModeAnnotation + ": " + mode
	pair := fmt.Sprintf("%q: %q", policy.WorkloadModeAnnotation, mode) // valid in JSON too

	switch old := field(annotations, policy.WorkloadModeAnnotation); {
	case !old.IsZero():
		return replaceAt(text, old, old.Value, mode)
	case annotations.IsZero() && metadata.Style == yaml.FlowStyle:
		return replaceAt(text, metadata, "{", `{"annotations": {`+pair+"}, ")
	case annotations.IsZero():
		return appendTo(text, metadata, "annotations:", "  "+line)
	case annotations.Kind != yaml.MappingNode: // null
		return replaceAt(text, annotations, annotations.Value, " {"+pair+"}")
	case len(annotations.Content) == 0:
		return replaceAt(text, annotations, "{", "{"+pair)
	case annotations.Style == yaml.FlowStyle:
		return replaceAt(text, annotations, "{", "{"+pair+", ")
	}
	return appendTo(text, annotations, line)
}

// replaceAt replaces the first occurrence of a string from the position of a node on.
func replaceAt(text string, n *yaml.Node, old, replacement string) string {
	lines := strings.SplitAfter(text, "\n")
	i := min(n.Line, len(lines)) - 1
	line := []rune(lines[i])
	column := min(n.Column-1, len(line))
	lines[i] = string(line[:column]) + strings.Replace(string(line[column:]), old, replacement, 1)
	return strings.Join(lines, "")
}

// appendTo adds lines at the end of a block mapping.
func appendTo(text string, mapping *yaml.Node, added ...string) string {
	newline := "\n"
	if strings.Contains(text, "\r\n") {
		newline = "\r\n"
	}
	lines := strings.Split(text, newline)
	lastKey := mapping.Content[len(mapping.Content)-2]
	indent := strings.Repeat(" ", lastKey.Column-1)

	// The last value may continue on further lines.
	end := min(lastKey.Line, len(lines))
	for i := end; i < len(lines); i++ {
		if strings.HasPrefix(lines[i], indent) {
			end = i + 1
		} else if rest := strings.TrimSpace(lines[i]); rest != "" && rest[0] != '#' {
			break
		}
	}
	return strings.Join(slices.Insert(lines, end, indent+strings.Join(added, newline+indent)), newline)
}
