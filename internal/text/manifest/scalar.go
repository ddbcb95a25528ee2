package manifest

import (
	"strconv"

	"go.yaml.in/yaml/v3"
)

// The API machinery reads YAML 1.1: "yes" and "on" without quotes are truth values there, and dates are
// text. The reader that knows lines is of YAML 1.2.

// Tag is the type of a scalar as the API server has it: "!!str", "!!bool", "!!int", "!!float", "!!null".
func Tag(n *yaml.Node) string {
	switch tag := n.ShortTag(); {
	case tag == "!!timestamp":
		return "!!str"
	case tag == "!!str" && n.Kind == yaml.ScalarNode && n.Style == 0 && truth[n.Value] != "":
		return "!!bool"
	default:
		return tag
	}
}

// truth is what words mean that are truth values in YAML 1.1 only.
var truth = map[string]string{
	"y": "true", "Y": "true", "yes": "true", "Yes": "true", "YES": "true", "on": "true", "On": "true", "ON": "true",
	"n": "false", "N": "false", "no": "false", "No": "false", "NO": "false", "off": "false", "Off": "false", "OFF": "false",
}

// Key is a mapping's key as the API server has it, which makes text of numbers and truth values. False: no
// JSON has such a key.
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
		if word := truth[n.Value]; word != "" {
			return word, true
		}
		var v bool
		return strconv.FormatBool(n.Decode(&v) == nil && v), true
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

// Settle makes a tree one that decodes to what the API server has: scalars by [Tag], keys by [Key]. With
// plain, words such as "yes" stay text, for what was stored before they were looked at.
func Settle(n *yaml.Node, plain bool) {
	for i, c := range n.Content {
		if n.Kind != yaml.MappingNode || i%2 == 1 || c.Kind != yaml.ScalarNode {
			Settle(c, plain)
		} else if key, ok := Key(c); ok && Tag(c) != "!!str" && !(plain && truth[c.Value] != "") {
			c.Tag, c.Value = "!!str", key
		}
	}
	if n.Kind != yaml.ScalarNode {
		return
	}
	switch tag := Tag(n); tag {
	case "!!str":
		n.Tag = tag
	case "!!bool":
		if word := truth[n.Value]; word != "" && !plain {
			n.Tag, n.Value = tag, word
		}
	}
}
