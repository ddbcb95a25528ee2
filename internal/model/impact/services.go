package impact

import (
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// CanDeny reports whether a finished plan can lead to new denials. The preview of other plans, such as the emergency
// switch, needs no evidence from other nodes.
func CanDeny(p *change.Plan) bool {
	return slices.ContainsFunc(p.Diff, func(x state.PolicyChange) bool { return !x.Shadow }) || anyService(p, "", startsEnforcing(p))
}

func startsEnforcing(p *change.Plan) func(identity.Service) bool {
	return func(s identity.Service) bool {
		return p.Modes.Of(s) == policy.Enforce && p.ModesBefore.Of(s) != policy.Enforce
	}
}

// newlyEnforced names the running and recent services that a plan begins to enforce, in one namespace unless that is empty.
func newlyEnforced(p *change.Plan, namespace string) (names []string) {
	known := map[identity.Service]bool{}
	view := p.Base().View
	for _, w := range slices.Concat(view.Workloads, view.Past(p.At)) {
		if !w.HostNetwork && (namespace == "" || w.Namespace == namespace) {
			known[w.Service] = true
		}
	}
	starts := startsEnforcing(p)
	for _, s := range resolve.SortedServices(known) {
		if starts(s) {
			names = append(names, s.String())
		}
	}
	return names
}

// servicesWithNewMode names the single services whose mode a plan changes.
func servicesWithNewMode(p *change.Plan) (names []string) {
	for _, e := range state.ModeEffects(p.ModesBefore, p.Modes) {
		if e.Subject.Name != "" {
			names = append(names, e.Subject.String())
		}
	}
	return names
}

// anyService reports whether test is true for any service of a namespace, or of any namespace if that is empty. It tests
// the running services, those with their own mode, and a nameless service that stands for those with the default mode.
func anyService(p *change.Plan, namespace string, test func(identity.Service) bool) bool {
	matches := func(s identity.Service) bool { return (namespace == "" || s.Namespace == namespace) && test(s) }
	if test(identity.Service{Namespace: namespace}) {
		return true
	}
	if slices.ContainsFunc(p.Modes.Named(), matches) || slices.ContainsFunc(p.ModesBefore.Named(), matches) {
		return true
	}
	return slices.ContainsFunc(p.Base().View.Workloads, func(w *identity.Workload) bool { return matches(w.Service) })
}

// notReady describes the services that the change starts to enforce before they were observed enough.
func (c *comparison) notReady() (out []string) {
	starts := startsEnforcing(c.Plan)
	words := directory.WordsOf(c.View)
	for _, s := range resolve.SortedServices(c.NotReady) {
		hasNoRules := func(w *identity.Workload) bool { return w.Service == s && w.HostNetwork }
		if starts(s) && !slices.ContainsFunc(c.View.In(s.Namespace), hasNoRules) {
			out = append(out, fmt.Sprintf("%s is not ready to be enforced: %s; see bulkhead learn", words.Service(s), c.NotReady[s]))
		}
	}
	return out
}

// Unisolated returns a warning for each service that loses its last isolating policy in a direction, or its last list of
// lookups. The learned edges would not reveal such a change. enforced names the affected parts of the services in enforce mode.
func Unisolated(p *change.Plan) (warnings, enforced []string) {
	if !slices.ContainsFunc(p.Diff, func(x state.PolicyChange) bool { return x.Before != nil && !x.Shadow }) {
		return nil, nil
	}
	add := func(w *identity.Workload, side, outcome string) {
		if slices.Contains(warnings, side+outcome) || len(warnings) >= change.MaxWarnings {
			return
		}
		warnings = append(warnings, side+outcome)
		if p.ModesBefore.Of(w.Service) == policy.Enforce {
			enforced = append(enforced, side)
		}
	}

	words := directory.WordsOf(p.Base().View)
	for _, w := range p.Base().View.Workloads {
		for _, dir := range []policy.Direction{policy.Ingress, policy.Egress} {
			if len(p.Before.Set.Selecting(w, dir)) == 0 || len(p.After.Set.Selecting(w, dir)) > 0 {
				continue
			}
			add(w, fmt.Sprintf("%s of %s", dir, words.Service(w.Service)), " is no longer isolated: all traffic passes unless a policy denies it")
		}

		// A list that allows every name is a decision, and one with too many names has a warning of its own.
		if len(p.After.Set.Lookups(w).Policies) == 0 && p.Before.Set.Lookups(w).Restricted() {
			add(w, "the lookups of "+words.Service(w.Service), " are no longer restricted: data can leave in DNS names")
		}
	}
	return warnings, enforced
}
