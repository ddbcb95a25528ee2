package unprotected

import (
	"cmp"
	"context"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/labels"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const (
	// replaceTime is how long the replacement of a workload may take.
	replaceTime = 5 * time.Minute
	// repairTime replaces it for a role. After a failover, the former primary may stay away until its node is repaired.
	repairTime = 24 * time.Hour
	// maxGroupBytes limits the labels of all groups in a record.
	maxGroupBytes = 64 << 10
)

// regrouped returns the record for the running pods of a service that lacks nothing, with their groups and parts.
func (r record) regrouped(s *state.State, sub subject, workloads []*identity.Workload, now time.Time) record {
	common := protectionOf(s, sub, workloads...)

	// In a service that is not enforced, a pod without an owner may have the mode of its namespace. It gains nothing by that.
	partsOf := func(x *identity.Workload, had parts) parts {
		if common.mode != policy.Enforce && !slices.ContainsFunc(s.Policies.Set.Applying(x), carriesMode) {
			return protectionOf(s, sub, x).active() & had
		}
		return protectionOf(s, sub, x).active()
	}

	// An absent group gains what edits give to its labels. What they take is a loss once a pod returns.
	var absent []group
	for _, g := range r.Groups {
		g.Ended = cmp.Or(g.Ended, now.UTC())
		if !g.endedWithin(g.awaitedFor(r.Roles), now) || slices.ContainsFunc(workloads, func(x *identity.Workload) bool { return g.contains(x, r.Selected) }) {
			continue
		}
		pod := g.standIn(workloads[0])
		if r.lostBy(s, sub, pod) == 0 {
			g.Parts, g.Lapsed = partsOf(pod, g.Parts), provenance{}
		} else if g.Lapsed.Since.IsZero() {
			g.Lapsed = provenance{r.Since, r.Policies, r.ModeFrom}
		}
		absent = append(absent, g)
	}

	next := r
	next.Parts, next.grouping = common.active(), grouping{}
	if len(absent) == 0 && areAlike(s, workloads) {
		return next
	}

	all := grouping{Selected: selectedKeys(s.Policies.Set, workloads)}
	if len(absent) > 0 {
		all.Selected = ordered.Union(all.Selected, r.Selected)
	}
	for _, x := range workloads {
		i := slices.IndexFunc(all.Groups, func(g group) bool { return g.contains(x, all.Selected) })
		if has := partsOf(x, r.expectedOf(x)); i < 0 {
			all.Groups = append(all.Groups, newGroup(x, has))
		} else {
			all.Groups[i].Parts &= has
		}
	}
	all.Groups = append(all.Groups, absent...)
	all.Roles = all.roleKeys(r.Roles)
	if all.isTooLarge() { // each pod is then compared with the weakest
		return next
	}

	return r.withGroups(all)
}

// awaitedFor returns how long a group stays after its last pod. One without a role may only have been waiting for its operator.
func (g group) awaitedFor(roles []string) time.Duration {
	if slices.ContainsFunc(roles, func(key string) bool { return g.Labels[key] != "" }) {
		return repairTime
	}
	return replaceTime
}

func (g grouping) isTooLarge() bool {
	const overhead = 200 // of the other fields
	size := 0
	for _, x := range g.Groups {
		size += len(labels.Set(x.Labels).String()) + keyBytes(x.Lapsed.Policies) + overhead
	}
	return size > maxGroupBytes
}

// areAlike reports whether some pods have the same policies and the same mode.
func areAlike(s *state.State, workloads []*identity.Workload) bool {
	first, set := workloads[0], s.Policies.Set
	return !slices.ContainsFunc(workloads[1:], func(x *identity.Workload) bool {
		return modeOf(s.Modes, x) != modeOf(s.Modes, first) || !slices.Equal(set.Applying(x), set.Applying(first))
	})
}

// selectedKeys returns the keys in the selectors of the policies that apply to some pods.
func selectedKeys(set *policy.Set, workloads []*identity.Workload) (keys []string) {
	applying := map[*policy.Policy]bool{}
	for _, x := range workloads {
		for _, p := range set.Applying(x) {
			applying[p] = true
		}
	}
	for p := range applying {
		for _, term := range termsOf(&p.Spec.PodSelector) {
			keys = append(keys, term.Key())
		}
	}
	return ordered.Union(keys)
}

// roleKeys returns the selected keys in which the groups of one template differ, or which are among some earlier roles.
func (g grouping) roleKeys(earlier []string) (roles []string) {
	for _, key := range g.Selected {
		isRole := slices.Contains(earlier, key)
		values := map[[2]string]string{}
		for _, x := range g.Groups {
			template := [2]string{x.Controller, templateOf(x.Labels)}
			other, isKnown := values[template]
			isRole = isRole || isKnown && other != x.Labels[key]
			values[template] = x.Labels[key]
		}
		if isRole {
			roles = append(roles, key)
		}
	}
	return roles
}

// forgetRolledOut removes the absent groups that a rollout has replaced with pods of the same role. Their pods return only
// with another edit, such as a rollback, which is a loss if they are weaker.
func (w *Watcher) forgetRolledOut(ctx context.Context, s *state.State, running members) {
	ctx, cancel := context.WithTimeout(ctx, journalWait)
	defer cancel()
	for sub, workloads := range running {
		r := w.records[sub]
		isRolledOut := func(old group) bool {
			succeeds := func(g group) bool {
				differs := func(key string) bool { return g.Labels[key] != old.Labels[key] }
				return !g.isAbsent() && g.Controller == old.Controller && templateOf(g.Labels) != templateOf(old.Labels) &&
					!slices.ContainsFunc(r.Roles, differs)
			}
			if !old.isAbsent() || !slices.ContainsFunc(r.Groups, succeeds) {
				return false
			}
			i := slices.IndexFunc(workloads, func(x *identity.Workload) bool { return controllerName(x) == old.Controller })
			return i >= 0 && !w.keepsTemplates(ctx, s, workloads[i])
		}
		if kept := slices.DeleteFunc(slices.Clone(r.Groups), isRolledOut); len(kept) < len(r.Groups) {
			w.put(sub, r.withGroups(grouping{kept, r.Selected, r.Roles}))
		}
	}
}

// awaitsExpiry reports whether a record has a group that one of the next checks may have to remove.
func (w *Watcher) awaitsExpiry() bool {
	for _, r := range w.records {
		if slices.ContainsFunc(r.Groups, func(g group) bool { return g.endedWithin(replaceTime, w.checked) }) {
			return true
		}
	}
	return false
}

// keepsTemplates reports whether the controller of a pod creates pods from several templates.
func (w *Watcher) keepsTemplates(ctx context.Context, s *state.State, x *identity.Workload) bool {
	if w.env.Config.Kubernetes == nil {
		return false
	}
	if x.Labels[argoTemplateLabel] != "" {
		return true
	}
	c, found := w.controllerOf(ctx, s, x)
	return found && !c.Rolls
}
