package desired

import "github.com/bulkhead-firewall/bulkhead/internal/model/state"

const MaxPolicies = state.MaxPolicies

type ClockAnchor = clockAnchor

var (
	ExpireRules    = (*State).expireRules
	ReloadPolicies = (*State).reloadPolicies
)

// MissDeadline does what happens when the deadline of the pending change has passed.
func MissDeadline(st *State) { st.undo(st.pending.Get()) }
