package kube

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/bulkhead-firewall/bulkhead/internal/text/manifest"
)

// typeError returns the error for a value of the wrong type. It locates the value in the tree,
// because the JSON decoder reports neither its line nor its list indexes.
func (o object) typeError(name string, e *json.UnmarshalTypeError) error {
	node, path := o.locate(e)
	want := e.Type.String()
	hint := ""
	switch e.Type.Kind() {
	case reflect.String:
		want = "a string"
		if node.Kind == yaml.ScalarNode {
			hint = "; write it in quotes"
		}
	case reflect.Int32, reflect.Int64:
		want = "a whole number"
		if e.Type.Kind() == reflect.Int32 && strings.HasPrefix(e.Value, "number ") {
			want += " up to 2147483647"
		}
		if node.Kind == yaml.ScalarNode && node.Style&(yaml.DoubleQuotedStyle|yaml.SingleQuotedStyle) != 0 {
			hint = "; write it without quotes"
		}
	case reflect.Bool:
		want = "true or false"
	case reflect.Slice:
		want = "a list"
	case reflect.Struct, reflect.Map:
		want = "a mapping"
	}
	return o.errorf(node, "%s %s: %s: %s where Kubernetes has %s%s", o.kind, name, path, describeJSONType(e.Value), want, hint)
}

// locate returns the node of a type error and its path.
func (o object) locate(e *json.UnmarshalTypeError) (*yaml.Node, string) {
	steps := strings.Split(e.Field, ".")
	if node, path := find(o.node, steps, "", e.Value); node != nil {
		return node, path
	}
	// Retry without each step in turn, because one may be the name of an embedded Go type.
	for i := range steps {
		shorter := slices.Delete(slices.Clone(steps), i, i+1)
		if node, path := find(o.node, shorter, "", e.Value); node != nil {
			return node, path
		}
	}
	return o.at(e.Field), e.Field
}

// find searches below n, whose path is path, for the first node that is at the field path steps and has the JSON type named
// by value. steps has no list indexes, so every item of a list is tried. find also returns the node's full path, with indexes.
func find(n *yaml.Node, steps []string, path, value string) (*yaml.Node, string) {
	if n.Kind == yaml.AliasNode {
		n = n.Alias
	}
	if len(steps) == 0 && hasJSONType(n, value) {
		return n, path
	}
	switch n.Kind {
	case yaml.SequenceNode:
		for i, c := range n.Content {
			if found, at := find(c, steps, fmt.Sprintf("%s[%d]", path, i), value); found != nil {
				return found, at
			}
		}
	case yaml.MappingNode:
		if len(steps) > 0 {
			if c := child(n, steps[0]); c != nil {
				return find(c, steps[1:], strings.TrimPrefix(path+"."+steps[0], "."), value)
			}
			return nil, ""
		}
		for i := 0; i+1 < len(n.Content); i += 2 { // a map, such as labels
			if hasJSONType(n.Content[i+1], value) {
				return n.Content[i+1], path + "." + n.Content[i].Value
			}
		}
	}
	return nil, ""
}

// hasJSONType reports whether a node has the JSON type named by value, as in
// json.UnmarshalTypeError.Value.
func hasJSONType(n *yaml.Node, value string) bool {
	literal := ""
	if rest, ok := strings.CutPrefix(value, "number "); ok { // a number that is out of range
		value = "number"
		literal = rest
	}
	switch n.Kind {
	case yaml.SequenceNode:
		return value == "array"
	case yaml.MappingNode:
		return value == "object"
	}
	switch manifest.Tag(n) {
	case "!!str":
		return value == "string"
	case "!!bool":
		return value == "bool"
	case "!!int", "!!float":
		return value == "number" && (literal == "" || literal == n.Value)
	}
	return false
}

func describeJSONType(value string) string {
	switch value {
	case "array":
		return "a list"
	case "object":
		return "a mapping"
	case "bool":
		return "a truth value"
	}
	if strings.HasPrefix(value, "number ") {
		return "the " + value
	}
	return "a " + value
}
