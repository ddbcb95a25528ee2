package desired

import (
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Quarantine sets the quarantine of a response, or ends it if set is nil. The caller reconciles the workload.
func (st *State) Quarantine(id string, set *policy.Set) {
	st.QuarantineBy(store.DaemonAuthor, id, set)
}

// QuarantineBy is like Quarantine, with the author for the policy history.
func (st *State) QuarantineBy(who, id string, set *policy.Set) {
	st.swapQuarantines(who, func(s *Snapshot) { s.Quarantines = s.Quarantines.With(id, set) })
}

// swapQuarantines is swapSnapshot for a change of quarantines, which it reports with its author.
func (st *State) swapQuarantines(who string, edit func(*Snapshot)) {
	var before, after Snapshot
	st.swapSnapshot(func(next *Snapshot) {
		before = *next
		edit(next)
		after = *next
	})
	if st.hooks.Quarantined != nil {
		st.hooks.Quarantined(who, &before, &after)
	}
}

// SetUnidentified is like Quarantine, for a workload whose labels are not known yet.
func (st *State) SetUnidentified(id string, set *policy.Set) {
	if st.Snapshot().Unidentified[id] != set {
		st.swapSnapshot(func(s *Snapshot) { s.Unidentified = s.Unidentified.With(id, set) })
	}
}
