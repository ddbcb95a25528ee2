package desired

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// ParseServices parses the service names of a request. It returns nil for all services.
func ParseServices(names []string) ([]identity.Service, error) {
	if slices.Contains(names, AllServices) {
		return nil, nil
	}
	out := make([]identity.Service, 0, len(names))
	for _, name := range names {
		s, err := identity.ParseService(name)
		if err != nil {
			return nil, api.Errorf(api.BadRequest, "%v", err)
		}
		out = append(out, s)
	}
	return out, nil
}

// SetOwnMode sets the mode of one service, or removes it if mode is nil. It does not override the emergency switch.
func (p *Plan) SetOwnMode(s identity.Service, mode *policy.Mode) {
	p.Modes = p.Modes.Rewrite(map[identity.Service]*policy.Mode{s: mode})
}

// unsetModes removes the modes that commands have set for the named services, so that their declared modes apply.
func (p *Plan) unsetModes(names []string) error {
	services, err := ParseServices(names)
	if err != nil {
		return err
	}
	if len(names) == 0 {
		return api.Errorf(api.BadRequest, "mode %s needs the names of services; * is all", api.ModeDefault)
	}
	p.Modes = p.Modes.Unset(services)
	return nil
}

// newModes returns the modes of the configuration.
func (st *State) newModes() *Modes {
	return state.NewModes(state.Config{Default: st.cfg.DefaultMode, Namespaces: st.cfg.NamespaceModes, Kubernetes: st.cfg.Kubernetes != nil}, st.index)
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
	p.Remote = st.Signing.Verifies() // other nodes would reject it without a signature; each migrates its own store
	var err error
	if len(p.diffModes()) > 0 {
		err = st.commit(p)
		st.swapSnapshot(func(next *Snapshot) { next.Modes = p.Modes }) // even on a full disk
	}
	if err == nil {
		err = store.PutValue(st.store, store.MembersRecorded, []byte("true"))
	}
	if err != nil {
		st.log.Warn("members of applications not stored; retrying at the next start", "err", err)
	}
}

// AllServices stands for every service in a request.
const AllServices = state.AllServices
