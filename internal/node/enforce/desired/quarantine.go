package desired

import "github.com/bulkhead-firewall/bulkhead/policy"

// Quarantine sets the quarantine of a response, or ends it if set is nil. The caller reconciles the workload.
func (st *State) Quarantine(id string, set *policy.Set) {
	st.swapSnapshot(func(s *Snapshot) { s.Quarantines = s.Quarantines.With(id, set) })
}

// SetUnidentified is like Quarantine, for a workload whose labels are not known yet.
func (st *State) SetUnidentified(id string, set *policy.Set) {
	if st.Snapshot().Unidentified[id] != set {
		st.swapSnapshot(func(s *Snapshot) { s.Unidentified = s.Unidentified.With(id, set) })
	}
}
