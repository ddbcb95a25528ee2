package desired

import (
	"fmt"

	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/internal/node/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// parsePolicies parses a file of policyDir. It falls back to the lenient parser, because older versions accepted an
// unquoted "yes" as text.
func parsePolicies(name string, data []byte) ([]policy.Policy, error) {
	if len(data) > change.MaxPolicyBytes {
		return nil, fmt.Errorf("%s: %d bytes, limit %d; split the file", name, len(data), change.MaxPolicyBytes)
	}
	list, err := policy.ParseAmong(name, data)
	if err != nil {
		if old, bad := policy.Parse(name, data); bad == nil {
			return old, nil
		}
	}
	return list, err
}

// parseStored reads a policy of the store: one, of that key.
func parseStored(s store.PolicyRef, file, text string) (policy.Policy, error) {
	list, err := policy.Parse(file, []byte(text))
	if err == nil && (len(list) != 1 || list[0].Key() != s.Key) {
		err = fmt.Errorf("contains %d policies, want one of that name", len(list))
	}
	if err != nil {
		return policy.Policy{}, fmt.Errorf("%s: %w", s.StoreKey(), err)
	}
	list[0].Source, list[0].Shadow = file, s.Shadow
	return list[0], nil
}
