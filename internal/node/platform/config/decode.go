package config

import (
	"errors"
	"fmt"
	"iter"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/bulkhead-firewall/bulkhead/alert/sink"
	"github.com/bulkhead-firewall/bulkhead/internal/text/nearest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// shift converts the line numbers of a tree from its document to the file.
func shift(n *yaml.Node, lines int) {
	if lines == 0 {
		return
	}
	n.Line += lines
	for _, c := range n.Content {
		shift(c, lines)
	}
}

// pairs iterates over the keys and values of a mapping.
func pairs(mapping *yaml.Node) iter.Seq2[*yaml.Node, *yaml.Node] {
	return func(yield func(key, value *yaml.Node) bool) {
		for i := 0; i+1 < len(mapping.Content); i += 2 {
			if !yield(mapping.Content[i], mapping.Content[i+1]) {
				return
			}
		}
	}
}

// decodeFields decodes a mapping with the keys in fields. prefix precedes each key in errors.
func decodeFields(name, prefix string, mapping *yaml.Node, fields map[string]any) []error {
	var errs []error
	seen := map[string]bool{}
	for key, value := range pairs(mapping) {
		target, known := fields[key.Value]
		switch {
		case !known:
			valid := slices.Sorted(maps.Keys(fields))
			hint := nearest.Hint(key.Value, valid, "valid keys are "+strings.Join(valid, ", "))
			errs = append(errs, at(name, key, "%s: unknown key; %s", prefix+key.Value, hint))
		case seen[key.Value]:
			errs = append(errs, at(name, key, "%s: given twice", prefix+key.Value))
		case lacksMode(value, target):
			errs = append(errs, at(name, key, "%s: a mode is empty; want learn, alert or enforce", prefix+key.Value))
		default:
			errs = append(errs, decode(name, prefix+key.Value, value, target)...)
		}
		seen[key.Value] = true
	}
	return errs
}

// lacksMode reports whether a mode has no value, as when a template left it out. It would be decoded as learn.
func lacksMode(value *yaml.Node, target any) bool {
	isNull := func(n *yaml.Node) bool { return n.ShortTag() == "!!null" }
	switch target.(type) {
	case *policy.Mode:
		return isNull(value)
	case *map[string]policy.Mode:
		return slices.ContainsFunc(value.Content, isNull)
	}
	return false
}

// decode fills target from value. It decodes a list element by element, so that a message points at the element.
func decode(name, key string, value *yaml.Node, target any) []error {
	var errs []error
	decodeOne := func(node *yaml.Node, into any) {
		err := node.Decode(into)
		if err == nil {
			return
		}
		if want := wanted(into); want != "" && node.Kind == yaml.ScalarNode {
			errs = append(errs, at(name, node, "%s: %q: want %s", key, node.Value, want))
		} else {
			errs = append(errs, at(name, node, "%s: %s", key, yamlMessage(err)))
		}
	}
	switch t := target.(type) {
	case *[]netip.Addr:
		*t = decodeList(value, decodeOne, func(a netip.Addr) netip.Addr { return a.Unmap().WithZone("") })
	case *[]netip.Prefix:
		*t = decodeList(value, decodeOne, netip.Prefix.Masked)
	case *[]string:
		*t = decodeList(value, decodeOne, func(s string) string { return s })
	case *[]PublicKey:
		*t = decodeList(value, decodeOne, func(k PublicKey) PublicKey { return k })
	case *Alerts:
		return decodeAlerts(name, key, value, t)
	case *History:
		return decodeHistory(name, key, value, t)
	case *[]Response:
		return decodeResponses(name, key, value, t)
	case *[]sink.Config:
		return decodeSinks(name, key, value, t)
	case **Cluster:
		return decodeCluster(name, key, value, t)
	case **UI:
		return decodeUI(name, key, value, t)
	case **Kubernetes:
		return decodeKubernetes(name, key, value, t)
	case *map[string][]netip.Prefix:
		if value.Kind != yaml.MappingNode {
			return []error{at(name, value, "%s: want a mapping of names to lists of CIDRs", key)}
		}
		*t = map[string][]netip.Prefix{}
		for network, cidrs := range pairs(value) {
			(*t)[network.Value] = decodeList(cidrs, decodeOne, netip.Prefix.Masked)
		}
	default:
		decodeOne(value, target)
	}
	return errs
}

// wanted describes the expected type of a value, or returns "" if the type has its own error message.
func wanted(into any) string {
	switch into.(type) {
	case *netip.Addr:
		return "an IP address"
	case *netip.Prefix:
		return "a range of addresses, such as 10.4.0.0/16"
	case *time.Duration:
		return "a duration, such as 30m"
	case *[]netip.Addr, *[]netip.Prefix, *[]string:
		return "a list, such as [a, b]"
	case *bool:
		return "true or false"
	case *int, *uint64, *float64:
		return "a number"
	}
	return ""
}

// decodeList decodes each element of a list with decodeOne, and normalizes it with clean.
func decodeList[T any](list *yaml.Node, decodeOne func(*yaml.Node, any), clean func(T) T) []T {
	if list.Kind != yaml.SequenceNode { // the YAML library accepts null and aliases, and reports anything else
		var all []T
		decodeOne(list, &all)
		return all
	}
	out := make([]T, 0, len(list.Content))
	for _, node := range list.Content {
		var v T
		decodeOne(node, &v)
		out = append(out, clean(v))
	}
	return out
}

// at returns an error that starts with the position of a node in the file called name.
func at(name string, node *yaml.Node, format string, args ...any) error {
	return fmt.Errorf("%s:%d:%d: %s", name, node.Line, node.Column, fmt.Sprintf(format, args...))
}

// yamlMessage removes the prefix and line number that the YAML library adds.
func yamlMessage(err error) string {
	var te *yaml.TypeError
	text := err.Error()
	if errors.As(err, &te) && len(te.Errors) > 0 {
		text = te.Errors[0]
		if _, after, found := strings.Cut(text, ": "); found && strings.HasPrefix(text, "line ") {
			text = after
		}
		return text
	}
	return strings.TrimPrefix(text, "yaml: ")
}
