package desired

// Snapshot is the desired state at one moment. It is never modified. Take one snapshot for each decision, so that
// policies and modes belong to the same change.
type Snapshot struct {
	Policies    *Policies
	Modes       *Modes
	Quarantines quarantines
	Generation  uint64 // of the last committed change

	unidentified quarantines // workloads whose labels are not known yet
}

// Snapshot returns the current state without blocking.
func (st *State) Snapshot() *Snapshot { return st.current.Load() }

// swapSnapshot replaces the current snapshot with an edited copy.
func (st *State) swapSnapshot(edit func(next *Snapshot)) {
	st.publishing.Lock()
	defer st.publishing.Unlock()
	next := *st.current.Load()
	edit(&next)
	st.current.Store(&next)
}

// installPlan makes the policies, modes and generation of a plan current in one step.
func (st *State) installPlan(p *Plan) {
	st.swapSnapshot(func(next *Snapshot) {
		next.Policies, next.Modes, next.Generation = p.After, p.Modes, max(next.Generation, p.committed)
	})
}
