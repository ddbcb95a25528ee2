package live

import (
	"encoding/json"
	"maps"
	"net/netip"
	"slices"

	"sigs.k8s.io/yaml"
)

// policyText converts the top-level fields of a policy to YAML.
//
// The YAML library needs several microseconds for each item of a list, so the CIDRs of an AddressGroup are written directly.
// The text is the same either way.
func policyText(fields map[string]json.RawMessage) ([]byte, error) {
	cidrs := onlyCIDRs(fields["spec"])
	if len(cidrs) == 0 || !hasOnlyStandardFields(fields) {
		return yaml.JSONToYAML(marshal(fields))
	}
	head := maps.Clone(fields)
	delete(head, "spec")
	text, err := yaml.JSONToYAML(marshal(head))
	if err != nil {
		return nil, err
	}
	text = slices.Grow(text, 2*len(fields["spec"]))
	text = append(text, "spec:\n  cidrs:\n"...)
	for _, cidr := range cidrs {
		text = append(text, "  - "...)
		text = append(text, cidr...)
		text = append(text, '\n')
	}
	return text, nil
}

// hasOnlyStandardFields reports whether a document has exactly the four usual fields, of which "spec" is sorted last.
func hasOnlyStandardFields(fields map[string]json.RawMessage) bool {
	return slices.Equal(slices.Sorted(maps.Keys(fields)), []string{"apiVersion", "kind", "metadata", "spec"})
}

// onlyCIDRs returns the list "cidrs" if that is the only field of a spec and all its items are valid.
func onlyCIDRs(spec json.RawMessage) []string {
	var lists map[string][]string
	if json.Unmarshal(spec, &lists) != nil || len(lists) != 1 {
		return nil
	}
	for _, cidr := range lists["cidrs"] {
		if _, err := netip.ParsePrefix(cidr); err != nil {
			return nil
		}
	}
	return lists["cidrs"]
}
