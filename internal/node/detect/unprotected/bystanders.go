package unprotected

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// An undo restores a default deny, a Deny rule or a mode for every pod that it selects, also for those that its alert does not
// name. These bystanders may be stopped, new, not yet due, or in another alert. Their permissions must return too, or their calls
// would break.

// population has the known pods that policies can tell apart, by namespace. It includes stand-ins for stopped services, and for the
// absent groups of a service.
type population map[string][]*identity.Workload

// populationOf returns the known pods. It finds them once for each check.
func (w *Watcher) populationOf(s *state.State) population {
	if w.reads.population != nil {
		return w.reads.population
	}

	var order []subject
	services := members{}
	for _, x := range slices.Concat(s.View.Workloads, s.View.Past(w.checked.Add(-renewEvery))) { // as long as records last
		sub := subject{Service: x.Service}
		known := services[sub]
		if x.HostNetwork || len(known) > 0 && known[len(known)-1].SameLabels(x) {
			continue
		}
		if services[sub] = append(known, x); len(known) == 0 {
			order = append(order, sub)
		}
	}
	w.reads.population = population{}
	for _, sub := range order {
		w.reads.population[sub.Namespace] = append(w.reads.population[sub.Namespace], w.records[sub].withStandIns(services[sub])...)
	}
	return w.reads.population
}

// in returns the pods of some namespaces. The empty name, which is that of a cluster-wide policy, stands for all.
func (p population) in(namespaces ...string) (pods []*identity.Workload) {
	if slices.Contains(namespaces, "") {
		namespaces = slices.Collect(maps.Keys(p))
	}
	for _, namespace := range ordered.Union(namespaces) {
		pods = append(pods, p[namespace]...)
	}
	return pods
}

// restrictedBy returns a finding for each pod that a later state restricts further. Compared with that state, the pod has lost the
// parts that it gains there. A direction that is isolated now counts too, if the state blocks a call that passes now and that one
// of some enforced sets has allowed, as a Deny rule can.
func restrictedBy(now, later *state.State, enforced []enforcement, pods []*identity.Workload) (list []finding) {
	c := newComparison(now.View, later.Policies.Set)
	for _, x := range pods {
		f := finding{subject: subject{Service: x.Service}, workloads: []*identity.Workload{x}}
		then := protectionOf(later, f.subject, x)
		if then.active() == 0 {
			continue
		}

		f.now = protectionOf(now, f.subject, x)
		f.lost = then.active() &^ f.now.active()
		for d, side := range sides {
			blocksCall := func(e enforcement) bool {
				return e.lost&side.isolated == 0 && c.blocksCommonCall(x, d, e.set, now.Policies.Set)
			}
			if f.lost&side.isolated == 0 && slices.ContainsFunc(enforced, blocksCall) {
				f.lost |= side.isolated
			}
		}
		if f.lost != 0 {
			list = append(list, f)
		}
	}
	return list
}

// restrictedByUndos returns the pods that some undos restrict, named or not, except for those of deleted services.
func (w *Watcher) restrictedByUndos(ctx context.Context, l loss, steps undos) []finding {
	ctx, cancel := context.WithTimeout(ctx, journalWait)
	defer cancel()

	all := restrictedBy(l.state, l.after, w.enforcedBefore(l, ""), l.pods.in(steps.namespaces()...))
	return slices.DeleteFunc(all, func(f finding) bool {
		stays := func(x *identity.Workload) bool { return x != nil && x.Service == f.Service && !w.hooks.Terminating(x) }
		hasPod := stays(l.state.View.Workload(f.workloads[0].ID)) || slices.ContainsFunc(l.state.View.In(f.Namespace), stays)
		return !hasPod && w.isDeleted(ctx, l.state, f.subject)
	})
}

// enforcedBefore returns the policies that were enforced until each part of a loss. The first are those of its earliest service,
// in a namespace if it has one there, because they include what commands have written there.
func (w *Watcher) enforcedBefore(l loss, namespace string) []enforcement {
	earliest := slices.MinFunc(l.findings, func(a, b finding) int {
		return cmp.Or(ordered.CompareBool(a.Namespace != namespace, b.Namespace != namespace), a.began.Compare(b.began))
	})
	all := w.lapseOf(earliest.subject).enforced
	first := min(len(all), 1)
	if len(all) > 1 && all[1].isLatest {
		first = 2
	}
	list := slices.Clone(all[:first])

	// The later sets lack what was lost by then. That differs between pods, so they get what the undos restore.
	isListed := map[*policy.Set]bool{}
	for _, e := range list {
		isListed[e.set] = true
	}
	for _, f := range l.findings {
		for i, e := range w.lapseOf(f.subject).enforced {
			if i > 0 && !isListed[e.set] {
				isListed[e.set] = true
				e.set, e.lost, e.isLatest, e.isDuringLoss = cmp.Or(setWith(e.set, l.restored), e.set), 0, false, true
				list = append(list, e)
			}
		}
	}
	return list
}
