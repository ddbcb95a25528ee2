package desired

import "github.com/bulkhead-firewall/bulkhead/internal/model/state"

const MaxPolicies = state.MaxPolicies

var (
	ExpireRules    = (*State).expireRules
	ReloadPolicies = (*State).reloadPolicies
)
