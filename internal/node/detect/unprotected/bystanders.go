package unprotected

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// An undo restores a default deny or a mode for every pod that it selects, also for those that its alert does not name. These
// bystanders may be stopped, not yet due, or in another alert, or they may never have run. Their permissions must return too, or
// their calls would break.

// population has a workload for each kind of pod that some policies tell apart, by namespace. It includes stand-ins for stopped
// services and for the labels that selectors name.
type population map[string][]*identity.Workload

// populationOf returns the pods that the policies before and after a loss tell apart.
func (w *Watcher) populationOf(l loss) population {
	if w.reads.populations[l.before] == nil {
		pods := population{}
		for _, p := range effect.NewUniverse(l.state.View, l.before, l.state.Policies.Set).Pods {
			pods[p.Workload.Namespace] = append(pods[p.Workload.Namespace], p.Workload)
		}
		w.reads.populations[l.before] = pods
	}
	return w.reads.populations[l.before]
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

// regaining returns a finding for each pod that has more protection in a later state.
func regaining(now, later *state.State, pods []*identity.Workload) (list []finding) {
	for _, x := range pods {
		f := finding{subject: subject{Service: x.Service}, workloads: []*identity.Workload{x}}
		f.now = protectionOf(now, f.subject, x)
		if f.lost = protectionOf(later, f.subject, x).active() &^ f.now.active(); f.lost != 0 {
			f.lostBy = map[*identity.Workload]parts{x: f.lost}
			list = append(list, f)
		}
	}
	return list
}

// bystandersOf returns the pods to which some undos return protection, except for those of deleted services.
func (w *Watcher) bystandersOf(ctx context.Context, l loss, steps undos, after *state.State) []finding {
	ctx, cancel := context.WithTimeout(ctx, journalWait)
	defer cancel()

	return slices.DeleteFunc(regaining(l.state, after, w.populationOf(l).in(steps.namespaces()...)), func(f finding) bool {
		x := l.state.View.Workload(f.workloads[0].ID)
		return (x == nil || !w.counts(l.state, x)) && w.isDeleted(ctx, l.state, f.subject)
	})
}

// enforcedBefore returns the policies that were enforced until a loss began. They are those of its earliest service, in a
// namespace if it has one there, because they include what commands have written there.
func (w *Watcher) enforcedBefore(l loss, namespace string) []enforcement {
	earliest := slices.MinFunc(l.findings, func(a, b finding) int {
		return cmp.Or(ordered.CompareBool(a.Namespace != namespace, b.Namespace != namespace), a.began.Compare(b.began))
	})
	all := w.lapseOf(earliest.subject).enforced
	if len(all) > 1 && all[1].isLatest {
		return all[:2]
	}
	return all[:min(len(all), 1)]
}

// setBefore returns the first of the policies that enforcedBefore returns, or else the current ones.
func (w *Watcher) setBefore(l loss) *policy.Set {
	if all := w.enforcedBefore(l, ""); len(all) > 0 {
		return all[0].set
	}
	return l.state.Policies.Set
}
