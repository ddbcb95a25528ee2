package live

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/bulkhead-firewall/bulkhead/internal/text/cidr"
)

// policyDocument is a policy that can be written as YAML and as JSON.
//
// The libraries need microseconds for each item of a list, so the CIDRs of an AddressGroup are written directly. The
// result is the same either way.
type policyDocument struct {
	fields map[string]json.RawMessage // the top-level ones
	cidrs  string                     // see onlyCIDRs; empty if the libraries write the spec
}

// The API server sends compact JSON, in which this text surrounds and separates the CIDRs of a group.
const (
	cidrsBegin    = `{"cidrs":["`
	cidrSeparator = `","`
	cidrsEnd      = `"]}`
)

func newPolicyDocument(fields map[string]json.RawMessage) policyDocument {
	if !hasOnlyStandardFields(fields) {
		return policyDocument{fields: fields}
	}
	return policyDocument{fields: fields, cidrs: onlyCIDRs(fields["spec"])}
}

// text returns the policy as YAML.
func (d policyDocument) text() (string, error) {
	if d.cidrs == "" {
		text, err := yaml.JSONToYAML(marshal(d.fields))
		return string(text), err
	}
	head, err := yaml.JSONToYAML(marshal(withoutSpec(d.fields)))
	const specBegin, itemBegin = "spec:\n  cidrs:", "\n  - "
	items := strings.Count(d.cidrs, ",") + 1
	var text strings.Builder
	text.Grow(len(head) + len(specBegin) + len(itemBegin) + len(d.cidrs) + items*(len(itemBegin)-len(cidrSeparator)))
	text.Write(head)
	text.WriteString(specBegin)
	for item := range strings.SplitSeq(d.cidrs, cidrSeparator) {
		text.WriteString(itemBegin)
		text.WriteString(item)
	}
	text.WriteString("\n")
	return text.String(), err
}

// data returns the policy as JSON.
func (d policyDocument) data() []byte {
	if d.cidrs == "" {
		return marshal(d.fields)
	}
	head := bytes.TrimSuffix(marshal(withoutSpec(d.fields)), []byte("}"))
	return slices.Concat(head, []byte(`,"spec":`), d.fields["spec"], []byte("}"))
}

func withoutSpec(fields map[string]json.RawMessage) map[string]json.RawMessage {
	head := maps.Clone(fields)
	delete(head, "spec")
	return head
}

// hasOnlyStandardFields reports whether a document has exactly the four usual fields, of which "spec" is sorted last.
func hasOnlyStandardFields(fields map[string]json.RawMessage) bool {
	return slices.Equal(slices.Sorted(maps.Keys(fields)), []string{"apiVersion", "kind", "metadata", "spec"})
}

// onlyCIDRs returns the items of the list "cidrs", with cidrSeparator between them. It returns "" unless that list is
// the only field of the spec and all its items are valid.
func onlyCIDRs(spec json.RawMessage) string {
	list, begins := strings.CutPrefix(string(spec), cidrsBegin)
	list, ends := strings.CutSuffix(list, cidrsEnd)
	if !begins || !ends {
		return ""
	}
	for item := range strings.SplitSeq(list, cidrSeparator) {
		if _, err := cidr.Parse(item); err != nil {
			return ""
		}
	}
	return list
}
