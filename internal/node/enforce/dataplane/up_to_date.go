package dataplane

import (
	"sync/atomic"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/sources"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// inputs are the parts of the desired state from which the active rules of a workload were computed.
type inputs struct {
	// set is replaced by each later set that gives the workload the same rules, which keeps the next comparison short.
	set atomic.Pointer[policy.Set]

	me          *identity.Workload
	generation  uint64 // of the view
	mode        policy.Mode
	lookups     state.Lookups
	node        state.NodeState
	quarantined bool // set is that of a quarantine

	expectsForeign bool // the argument of sources.Protector.For
	protected      *firewall.Protected
}

// outdated returns the workloads whose rules may differ from the desired state. It errs on the side of including one.
// The others are recorded as having the current policies.
func (dp *Manager) outdated(all []*workload) []*workload {
	c := comparison{
		dp:            dp,
		state:         dp.desired.Snapshot(),
		view:          dp.index.View(),
		affectedSince: map[uint64]*policy.Affected{},
	}
	out := make([]*workload, 0, len(all))
	for _, w := range all {
		upToDate := c.markIfUpToDate(w)
		if !upToDate {
			out = append(out, w)
		}
	}
	return out
}

// markIfUpToDate reports whether the rules of a workload need no change. If so, it records that they implement the
// current policies.
func (c comparison) markIfUpToDate(w *workload) bool {
	w.mu.Lock()
	in := w.inputs
	w.mu.Unlock()
	if in == nil || w.held.Holding() || !c.sameState(w, in) || !c.samePeers(w, in) {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.inputs != in || !w.behind.IsZero() {
		return false // a reconcile has begun meanwhile, or is due
	}
	w.state.policies = c.state.Policies.Set
	in.set.Store(c.state.Policies.Set)
	w.held.Skip(c.state)
	return true
}

// hasOtherMode reports whether the active rules were computed for another mode. The labels and the owner of any
// workload of a service can change the mode of the others.
func (w *workload) hasOtherMode(mode policy.Mode) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.inputs != nil && w.inputs.mode != mode
}

// comparison compares the inputs of workloads with one desired state.
type comparison struct {
	dp            *Manager
	state         *desired.Snapshot
	view          *identity.View
	affectedSince map[uint64]*policy.Affected // by generation
}

// sameState reports whether the workload has the same identity, policies and mode, and is not in quarantine.
func (c comparison) sameState(w *workload, in *inputs) bool {
	me := c.view.Workload(w.id)
	set := c.state.Policies.Set
	if me != in.me || in.quarantined || c.state.SetOf(w.id) != set {
		return false
	}
	if !set.SameFor(in.set.Load(), me) || sources.Shares(set, c.view, me) {
		return false
	}
	if c.state.ModeOf(resolve.PodPeer(me)) != in.mode || !c.state.At(c.view).LookupsOf(me).Same(in.lookups) {
		return false
	}
	if in.node == state.NodeTried || c.state.At(c.view).NodeStateOf(me) != in.node { // SameFor ignores shadows
		return false
	}
	if w.hasOtherDNS(c.view, me) || w.hasOtherClients(c.state, c.view, me) || w.hasOtherRefusals(c.state, c.view) {
		return false
	}
	return c.dp.protector.For(c.view, c.state, me, in.expectsForeign).Equal(in.protected)
}

// samePeers reports whether none of the identity changes since the rules were computed can affect the workload.
func (c comparison) samePeers(w *workload, in *inputs) bool {
	since := in.generation
	set := c.state.Policies.Set
	u := w.untouched.Load()
	inRange := u != nil && u.from <= since && since < u.until.Generation
	if inRange && u.set.SameFor(set, in.me) {
		since = u.until.Generation
	}
	if since >= c.view.Generation {
		return true
	}
	if c.affectedSince[since] == nil {
		c.affectedSince[since] = set.Affected(c.view, c.view.Since(since))
	}
	return !c.affectedSince[since].Includes(in.me)
}

// enforces reports whether a workload is on this node, and its active rules enforce a set of policies.
func (dp *Manager) enforces(peer *identity.Workload, set *policy.Set) bool {
	w := dp.lookup(peer.ID)
	if w == nil {
		return false
	}
	active := w.Active()
	return active.err == nil && active.policies != nil && active.Spec.Mode == policy.Enforce && set.SameFor(active.policies, peer)
}
