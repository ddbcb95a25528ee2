package desired

import "context"

// ClockAnchor is the stored anchor of the clock.
type ClockAnchor = clockAnchor

// ExpireRules ends the rules whose time has passed, as Run does.
func ExpireRules(st *State, ctx context.Context) { st.expireRules(ctx) }

// ReloadPolicies does what happens when policyDir has changed.
func ReloadPolicies(st *State) { st.reloadPolicies() }

// MissDeadline does what happens when the deadline of the pending change has passed.
func MissDeadline(st *State) { st.undo(st.pending.Get()) }
