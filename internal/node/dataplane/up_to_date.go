package dataplane

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/node/dataplane/sources"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// inputs are the parts of the desired state from which the active rules of a workload were computed.
type inputs struct {
	set        *policy.Set
	me         *identity.Workload
	generation uint64 // of the view
	mode       policy.Mode

	expectsForeign bool // the argument of sources.Protector.For
	protected      *firewall.Protected
}

// outdated returns the workloads whose rules may differ from the desired state. It errs on the side of including one.
func (dp *Manager) outdated(all []*workload) []*workload {
	state, view := dp.desired.Snapshot(), dp.index.View()
	affectedSince := map[uint64]*policy.Affected{}
	return slices.DeleteFunc(slices.Clone(all), func(w *workload) bool {
		w.mu.Lock()
		in, idle := w.inputs, w.behind.IsZero()
		w.mu.Unlock()
		me, set := view.Workload(w.id), state.SetOf(w.id)
		if in == nil || !idle || me != in.me || set != state.Policies.Set || !set.SameFor(in.set, me) || sources.Shares(set, view, me) ||
			state.ModeOf(resolve.PodPeer(me)) != in.mode || !dp.protector.For(view, state, me, in.expectsForeign).Equal(in.protected) {
			return false
		}
		since := in.generation
		if u := w.untouched.Load(); u != nil && u.from <= since && u.set.SameFor(set, me) {
			since = max(since, u.until.Generation)
		}
		if since >= view.Generation {
			return true
		}
		if affectedSince[since] == nil {
			affectedSince[since] = set.Affected(view, view.Since(since))
		}
		return !affectedSince[since].Includes(me)
	})
}
