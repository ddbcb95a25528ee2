package release

import (
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/labels"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/offline"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/declared"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/kube"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// checkReplaced adds an unknown for each service that a new workload may replace, and whose isolation, list of lookups,
// Deny rules or mode it lacks. The input does not show whether a service was renamed, only that its Compose project lacks it now,
// or that it has the same labels.
func (c *checker) checkReplaced(w *identity.Workload, isOpen bool) {
	project := directory.Project(w.Labels)
	for _, old := range c.before.view.In(w.Namespace) {
		related := directory.Project(old.Labels) == project
		if project == "" {
			related = len(w.Labels) > 0 && labels.SelectorFromValidatedSet(labels.Set(w.Labels)).Matches(labels.Set(old.Labels))
		}
		if !related || strings.HasPrefix(old.ID, offline.StandInPrefix) || slices.Contains(c.deployed, old.Service) {
			continue
		}
		wasIsolated := len(c.before.own(old, policy.Ingress))+len(c.before.own(old, policy.Egress)) > 0
		if isOpen && wasIsolated {
			c.unknowns.add(declared.UnknownRename, w.Service.String(), fmt.Sprintf(
				"it may replace %s, whose policy does not select it; give it such a policy first", c.words.Service(old.Service)))
		} else if p := c.lostLookups(old, w); p != nil {
			c.unknowns.add(declared.UnknownRename, w.Service.String(), fmt.Sprintf(
				"it may replace %s, whose lookups %s restricts; make that policy select it first", c.words.Service(old.Service), p.Key()))
		} else if p := c.lostDenial(old, w); p != nil {
			c.unknowns.add(declared.UnknownRename, w.Service.String(), fmt.Sprintf(
				"it may replace %s, for which %s denies a call; make that policy match it first", c.words.Service(old.Service), p.Key()))
		} else if c.losesMode(old, w) {
			c.unknowns = append(c.unknowns, declared.Unknown{
				Kind:    declared.UnknownRename,
				Subject: w.Service.String(),
				Reason:  fmt.Sprintf("it may replace %s, whose mode enforce does not apply to it", c.words.Service(old.Service)),
				Command: command.Mode(c.words.Service(w.Service), policy.Enforce.String()).String(),
			})
		}
	}
}

// lostDenial returns a policy with a Deny rule that applies to a workload, as its subject or its peer, and not to a new one.
func (c *checker) lostDenial(old, w *identity.Workload) *policy.Policy {
	set, view := c.after.set, c.after.view
	for _, p := range set.Policies() {
		for _, d := range []policy.Direction{policy.Ingress, policy.Egress} {
			if !slices.ContainsFunc(p.Rules(d), func(r policy.Rule) bool { return r.Action == policy.ActionDeny }) {
				continue
			}
			selects := set.Selector(p.Key())
			if selects(old) && !selects(w) {
				return p
			}

			i := slices.IndexFunc(view.Workloads, func(o *identity.Workload) bool { return o.Service != old.Service && selects(o) })
			denies := func(peer *identity.Workload) bool {
				rulings := set.End(view, view.Workloads[i], d).Rulings(resolve.PodPeer(peer), nil)
				return slices.ContainsFunc(rulings, func(r policy.Ruling) bool { return !r.Allow && r.Policy == p })
			}
			if i >= 0 && denies(old) && !denies(w) {
				return p
			}
		}
	}
	return nil
}

// losesMode reports whether a workload is enforced only because of its name or its own policy, and a new one will not be.
func (c *checker) losesMode(old, w *identity.Workload) bool {
	isEnforced := func(service string) bool { return c.world.modes[service].Mode == policy.Enforce.String() }
	source := c.world.modes[old.Service.String()].Source
	if !isEnforced(old.Service.String()) || (source != api.ModeFromService && source != api.ModeFromPolicy) {
		return false
	}

	selecting := slices.Concat(c.after.set.Selecting(w, policy.Ingress), c.after.set.Selecting(w, policy.Egress))
	carried := slices.ContainsFunc(selecting, func(p *policy.Policy) bool { return p.WorkloadMode() == policy.Enforce })
	byNamespace := w.NamespaceLabels[kube.ModeLabel] == policy.Enforce.String()
	return !carried && !byNamespace && !isEnforced(w.Service.String()) && !isEnforced("*")
}

// lostLookups returns a policy that restricted the lookups of a workload's predecessor, if none restricts its own. old is
// nil for a new service, which may still be a renamed one.
func (c *checker) lostLookups(old, w *identity.Workload) *policy.Policy {
	if old == nil {
		old = c.renamedFrom(w)
	}
	before := c.before.set.Lookups(old)
	if w.HostNetwork || !before.Restricted() || len(c.after.set.Lookups(w).Policies) > 0 {
		return nil
	}
	return before.Policies[0]
}

// renamedFrom returns a workload of the only service that the own policy of a new one has selected so far, or nil.
func (c *checker) renamedFrom(w *identity.Workload) (old *identity.Workload) {
	for _, d := range []policy.Direction{policy.Ingress, policy.Egress} {
		own := c.after.own(w, d)
		isOwn := func(p *policy.Policy) bool {
			return slices.ContainsFunc(own, func(o *policy.Policy) bool { return o.Key() == p.Key() })
		}
		for _, other := range c.before.view.In(w.Namespace) {
			if !slices.ContainsFunc(c.before.own(other, d), isOwn) {
				continue
			}
			if old != nil && old.Service != other.Service {
				return nil
			}
			old = other
		}
	}
	return old
}
