package folder

import (
	"bytes"
	"encoding/json"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/internal/text/manifest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

var directions = []policy.Direction{policy.Ingress, policy.Egress}

// allowsAll reports whether mine selects the same workloads as fresh and allows at least as much.
func allowsAll(mine, fresh []byte, key *policy.Key) bool {
	if key == nil {
		return false
	}
	myPolicy, freshPolicy := find(mine, *key), find(fresh, *key)
	if myPolicy == nil || freshPolicy == nil || specWithoutRules(myPolicy) != specWithoutRules(freshPolicy) {
		return false
	}
	allowed := reasons.Allowed(myPolicy)
	return !slices.ContainsFunc(reasons.Allowed(freshPolicy), func(x reasons.Permission) bool { return !x.In(allowed) })
}

// documentOf returns the YAML document of a policy, or the whole text if the policy is not found.
func documentOf(text []byte, key *policy.Key) []byte {
	for _, d := range manifest.Split(text) {
		if key != nil && find(d.Text, *key) != nil {
			return bytes.TrimPrefix(d.Text, []byte("---\n"))
		}
	}
	return text
}

// specWithoutRules serializes the remaining fields of a policy, such as its selector, for comparison.
func specWithoutRules(p *policy.Policy) string {
	spec := p.Spec
	spec.Ingress = nil
	spec.Egress = nil
	text, err := json.Marshal(spec)
	if err != nil {
		panic(err) // strings and numbers always encode
	}
	return string(text)
}

// find returns one policy of text, or nil if it is missing or the text is invalid.
func find(text []byte, key policy.Key) *policy.Policy {
	list, err := policy.ParseAmong("generated", text)
	if err != nil {
		return nil
	}
	if i := slices.IndexFunc(list, func(p policy.Policy) bool { return p.Key() == key }); i >= 0 {
		return &list[i]
	}
	return nil
}
