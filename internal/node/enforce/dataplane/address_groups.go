package dataplane

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/nodefilter"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/backends"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/sources"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/hostnet"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// groupSplit has the division of the large AddressGroups between the node and its workloads.
type groupSplit struct {
	mu     sync.Mutex
	latest *policy.GroupSplit
}

// current returns the desired state and the identities with their split. They are read under its lock, so that the
// split never goes back to an earlier state. If the groups are split anew, it schedules a reconcile of all workloads.
func (dp *Manager) current() (*desired.Snapshot, *identity.View, *policy.GroupSplit) {
	dp.groups.mu.Lock()
	defer dp.groups.mu.Unlock()
	now := dp.desired.Snapshot()
	view := dp.index.View()
	split := dp.groups.latest.Next(now.Policies.Set, view)
	if split.SplitAgain(dp.groups.latest) {
		dp.ReconcileAll("address groups")
	}
	dp.groups.latest = split
	return now, view, split
}

// placeGroups returns where the large groups of a local workload are enforced.
func (dp *Manager) placeGroups(f *facts, w *identity.Workload) policy.Placement {
	if set := f.state.SetOf(w.ID); set != f.state.Policies.Set {
		return policy.Placement{Set: set} // a quarantine refers to no groups
	}
	return state.PlaceGroups(f.split, f.view, w, f.state.ModeOf(resolve.PodPeer(w)), dp.NodeSees)
}

// NodeSees reports whether the node filter sees all packets of a local workload in one direction, and can attribute
// them by their address.
func (dp *Manager) NodeSees(me *identity.Workload, d policy.Direction) bool {
	w := dp.lookup(me.ID)
	if w == nil {
		return true
	}
	if d == policy.Ingress && len(w.Record().Published) > 0 { // a proxy on the node hides the client
		return false
	}
	view := dp.index.View()
	grant := sources.Granted(dp.desired.Snapshot().Policies.Set, view, me)
	interfaces, err := w.interfaces()
	if err != nil || len(grant.Sources)+len(grant.Shared)+len(w.exemptInterfaces()) > 0 {
		return false
	}
	ambiguous := func(a netip.Addr) bool { return ownedByOther(view, me.ID, a) }
	for _, i := range interfaces {
		visible := !i.Machine && ruleset.GuardedOnNode(i) && w.passesIPHooks(i.HostIndex)
		if !visible || slices.ContainsFunc(i.Addrs, ambiguous) {
			return false
		}
	}
	return true
}

func ownedByOther(view *identity.View, id string, a netip.Addr) bool {
	owner := view.Owner(a)
	return owner != nil && owner.ID != id
}

// hookCheck is a result of [hostnet.PassesIPHooks].
type hookCheck struct {
	at     time.Time
	passes bool
}

// passesIPHooks queries the kernel about a host end at most once between two sweeps.
func (w *workload) passesIPHooks(hostIndex int) bool {
	w.mu.Lock()
	check := w.hookChecks[hostIndex]
	w.mu.Unlock()
	if time.Since(check.at) < sweepEvery/2 {
		return check.passes
	}
	check = hookCheck{time.Now(), hostnet.PassesIPHooks(hostIndex)}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.hookChecks == nil || len(w.hookChecks) > MaxInterfaces {
		w.hookChecks = map[int]hookCheck{}
	}
	w.hookChecks[hostIndex] = check
	return check.passes
}

// exhausts returns an error if the new rules of the workload need more copies of large AddressGroups than its active
// rules, and the node's total would exceed the limit. The total is computed from the desired state, so all workloads that
// need more copies get the same answer, and a change is applied to all of them or to none.
func (w *workload) exhausts(f *facts) error {
	if f.groups.Copies <= int(w.copies.Load()) {
		return nil
	}
	total := state.Copies{Node: w.dp.cfg.Node}
	for _, other := range w.dp.all() {
		if me := f.view.Workload(other.id); me != nil {
			total.N += w.dp.placeGroups(f, me).Copies
		}
	}
	if total.N <= state.MaxCopies {
		return nil
	}
	return fmt.Errorf("%w: %s keeps its active rules: %s", errLimit, w, total)
}

// GroupWarnings states the cost of the copies of large groups on this node, if it is notable.
func (dp *Manager) GroupWarnings() []string {
	total := state.Copies{Node: dp.cfg.Node}
	for _, w := range dp.all() {
		total.N += int(w.copies.Load())
	}
	if total.N < state.NotableCopies {
		return nil
	}
	return []string{total.String()}
}

// sharedDenials are the denials of large AddressGroups that the node applies in place of a workload's own rules.
type sharedDenials struct {
	mode policy.Mode
	list []policy.SharedDenial
}

// addDenials gives the node the denials that spec relies on.
func (w *workload) addDenials(g *nsHandle, f *facts, spec firewall.Spec) error {
	addrs := nodefilter.Ingress{Spec: spec}.Addrs()
	addrs = slices.DeleteFunc(addrs, func(a netip.Addr) bool { return ownedByOther(f.view, w.id, a) })
	var list []policy.SharedDenial
	if f.mode == policy.Enforce {
		list = slices.Clone(f.groups.Denials)
	}
	for i := range list {
		list[i].OnDeny = f.sides.Egress.OnDeny
		if list[i].Direction == policy.Ingress {
			list[i].OnDeny = f.sides.Ingress.OnDeny
		}
	}
	w.denials.Store(&sharedDenials{f.mode, f.groups.Denials})
	return g.backends.AddDenials(addrs, list)
}

// settleDenials removes the denials that only earlier rules relied on.
func (w *workload) settleDenials(ctx context.Context, g *nsHandle, f *facts) error {
	w.copies.Store(int64(f.groups.Copies))
	return g.backends.SettleDenials(ctx, g.ns)
}

// withSharedDenials corrects the record of a connection that the workload's own rules passed and a shared denial
// denies. It returns false if nothing remains to report.
func (w *workload) withSharedDenials(r flow.Record) (_ flow.Record, report bool) {
	d := w.denials.Load()
	isTraffic := r.Event == flow.NewConnection || r.Event == flow.Usage
	passed := isTraffic && r.Verdict == policy.Allow && r.Sensor == flow.InNamespace
	if d == nil || !passed {
		return r, true
	}
	peer := r.Server
	if r.Direction == policy.Ingress {
		peer = r.Client
	}
	// The node drops a denied incoming connection before the workload's rules see it. If they passed it, the denial did not
	// exist yet.
	predatesDenial := d.mode == policy.Enforce && r.Direction == policy.Ingress
	if predatesDenial || !backends.Denies(d.list, r.Direction, peer, r.Protocol, r.Port) {
		return r, true
	}
	r.Repeat = r.Event == flow.Usage
	r.Event = flow.NewConnection
	r.Verdict = policy.Alert
	if d.mode == policy.Enforce {
		r.Event = flow.Denied
		r.Verdict = policy.Deny
	}
	return r, r.Count > 0
}

// alertsShared reports whether a shared denial raises an alert for a probe of the workload.
func (w *workload) alertsShared(p firewall.Probe) bool {
	d := w.denials.Load()
	return d != nil && d.mode == policy.AlertMode && backends.Denies(d.list, policy.Egress, p.Server, p.Protocol, p.Port)
}
