package store

import "github.com/bulkhead-firewall/bulkhead/internal/model/state"

// PolicyRef identifies a policy.
type PolicyRef = state.PolicyRef

// The functions of a PolicyRef.
var (
	PolicyRefOf    = state.PolicyRefOf
	ParsePolicyRef = state.ParsePolicyRef
)
