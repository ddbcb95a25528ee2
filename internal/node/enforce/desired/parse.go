package desired

import (
	"fmt"

	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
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
		if lenient, lenientErr := policy.Parse(name, data); lenientErr == nil {
			return lenient, nil
		}
	}
	return list, err
}
