package manifest

import (
	"strconv"

	"go.yaml.in/yaml/v3"
)

// Kubernetes reads YAML 1.1, in which unquoted "yes" and "on" are booleans and dates are strings. This package needs
// line numbers, and the parser that provides them reads YAML 1.2. The functions in this file bridge the difference.

// Tag returns the type that the API server gives a scalar: "!!str", "!!bool", "!!int", "!!float" or "!!null".
func Tag(n *yaml.Node) string {
	switch tag := n.ShortTag(); {
	case tag == "!!timestamp":
		return "!!str"
	case tag == "!!str" && n.Kind == yaml.ScalarNode && n.Style == 0 && booleans[n.Value] != "":
		return "!!bool"
	default:
		return tag
	}
}

// booleans has the values of the words that are booleans only in YAML 1.1.
var booleans = map[string]string{
	"y": "true", "Y": "true", "yes": "true", "Yes": "true", "YES": "true", "on": "true", "On": "true", "ON": "true",
	"n": "false", "N": "false", "no": "false", "No": "false", "NO": "false", "off": "false", "Off": "false", "OFF": "false",
}

// Key returns a mapping's key as the API server reads it, with numbers and booleans converted to strings. It returns
// false for a key that JSON cannot represent.
func Key(n *yaml.Node) (string, bool) {
	if n.Kind == yaml.AliasNode {
		n = n.Alias
	}
	if n.Kind != yaml.ScalarNode {
		return "", false
	}
	switch Tag(n) {
	case "!!str":
		return n.Value, true
	case "!!bool":
		if word := booleans[n.Value]; word != "" {
			return word, true
		}
		var v bool
		err := n.Decode(&v)
		return strconv.FormatBool(err == nil && v), true
	case "!!int":
		var v int
		if n.Decode(&v) != nil {
			return "", false // beyond 64 bits
		}
		return strconv.Itoa(v), true
	case "!!float":
		var v float64
		if n.Decode(&v) != nil {
			return "", false
		}
		switch s := strconv.FormatFloat(v, 'g', -1, 32); s {
		case "+Inf":
			return ".inf", true
		case "-Inf":
			return "-.inf", true
		case "NaN":
			return ".nan", true
		default:
			return s, true
		}
	}
	return "", false
}

// Settle changes a tree so that it decodes to the values that the API server reads; see [Tag] and [Key]. If plain is
// set, words such as "yes" remain strings, as in documents that earlier releases stored.
func Settle(n *yaml.Node, plain bool) {
	for i, c := range n.Content {
		isKey := n.Kind == yaml.MappingNode && i%2 == 0
		if !isKey || c.Kind != yaml.ScalarNode {
			Settle(c, plain)
			continue
		}
		key, ok := Key(c)
		keepsWord := plain && booleans[c.Value] != ""
		if ok && Tag(c) != "!!str" && !keepsWord {
			c.Tag = "!!str"
			c.Value = key
		}
	}
	if n.Kind != yaml.ScalarNode {
		return
	}
	switch tag := Tag(n); tag {
	case "!!str":
		n.Tag = tag
	case "!!bool":
		if word := booleans[n.Value]; word != "" && !plain {
			n.Tag = tag
			n.Value = word
		}
	}
}
