package desired

const MaxPolicies = maxPolicies

var (
	ExpireRules    = (*State).expireRules
	ReloadPolicies = (*State).reloadPolicies
)
