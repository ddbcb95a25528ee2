package desired

import (
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// newModes returns the modes of the configuration.
func (st *State) newModes() *Modes {
	configured := state.Config{Default: st.cfg.DefaultMode, Namespaces: st.cfg.NamespaceModes, Kubernetes: st.cfg.Kubernetes != nil}
	return state.NewModes(configured, st.index)
}

// MigrateModes records, once, the services that the modes stored by an older version cover. Call it when the workloads
// are known and before their rules are applied.
func (st *State) MigrateModes() {
	st.change.Lock()
	defer st.change.Unlock()
	var done bool
	if err := store.ReadValue(st.store, store.MembersRecorded, &done); err == nil && done {
		return
	}
	p := st.newPlan(CauseMode)
	p.Modes = p.Modes.WithMembers(st.restoredModes)
	// If signatures are required, other nodes would reject this unsigned change. Marking it as remote keeps it from
	// being replicated, and each node migrates its own store.
	p.Remote = st.Signing.Verifies()
	var err error
	changes := p.diffModes()
	if len(changes) > 0 {
		err = st.commit(p)
		st.swapSnapshot(func(next *Snapshot) { next.Modes = p.Modes }) // even on a full disk
	}
	if err == nil {
		err = store.PutValue(st.store, store.MembersRecorded, true)
	}
	if err != nil {
		st.log.Warn("members of applications not stored; retrying at the next start", "err", err)
	}
}

// AllServices stands for every service in a request.
const AllServices = state.AllServices
