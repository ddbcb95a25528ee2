package desired

import "github.com/bulkhead-firewall/bulkhead/internal/model/state"

// The types of a snapshot.
type (
	Snapshot = state.State
	Policies = state.Policies
	Policy   = state.Policy
	Modes    = state.Modes
)

// Snapshot returns the current state with the current identities. It never waits for a change. Take one snapshot for
// each decision, so that policies and modes belong to the same change.
func (st *State) Snapshot() *Snapshot {
	view := st.index.View()
	current := st.current.Load()
	next := current.At(view)
	if next != current {
		st.current.CompareAndSwap(current, next) // saves later readers the copy
	}
	return next
}

// swapSnapshot replaces the current snapshot with an edited copy.
func (st *State) swapSnapshot(edit func(next *Snapshot)) {
	st.publishing.Lock()
	defer st.publishing.Unlock()
	next := *st.current.Load()
	edit(&next)
	next.Modes = next.Modes.Under(next.Policies)
	if st.hooks.Publishing != nil {
		st.hooks.Publishing(&next)
	}
	st.current.Store(&next)
}

// installPlan makes the policies, modes and generation of a plan current in one step.
func (st *State) installPlan(p *Plan) {
	st.swapSnapshot(func(next *Snapshot) {
		next.Policies = p.After
		next.Modes = st.underSwitch(p, p.Modes)
		next.Generation = max(next.Generation, p.committed)
	})
}
