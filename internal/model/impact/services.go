package impact

import (
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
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

// OfServices compares the mode, the isolation and the lookups of each running or recent service before and after a
// finished plan, in one namespace unless that is empty. The result is sorted by service.
func OfServices(p *change.Plan, namespace string) (out []api.Consequence) {
	edited := map[string]bool{} // the namespaces whose active policies change; "" for cluster-wide ones
	for _, x := range p.Diff {
		edited[x.Namespace] = edited[x.Namespace] || !x.Shadow
	}

	variants := map[identity.Service][]*identity.Workload{} // policies cannot tell replicas with the same labels apart
	view := p.Base().View
	for _, w := range slices.Concat(view.Workloads, view.Past(p.At)) {
		known := variants[w.Service]
		isReplica := len(known) > 0 && w.SameLabels(known[len(known)-1])
		if !w.HostNetwork && !isReplica && (namespace == "" || w.Namespace == namespace) {
			variants[w.Service] = append(known, w)
		}
	}

	for _, s := range resolve.SortedServices(variants) {
		x := serviceChange{plan: p, service: s, before: p.ModesBefore.Of(s), after: p.Modes.Of(s)}
		x.compareModes()
		if edited[""] || edited[s.Namespace] {
			for _, w := range variants[s] {
				x.comparePolicies(w)
			}
		}
		out = append(out, x.found...)
	}
	return out
}

// OfModes is the part of the preview of a finished plan that needs no evidence: its modes, and the result of [OfServices].
func OfModes(p *change.Plan) api.Preview {
	return api.Preview{Modes: p.Result.Modes, ModeServices: servicesWithNewMode(p), Consequences: OfServices(p, "")}
}

// serviceChange collects the consequences for one service.
type serviceChange struct {
	plan          *change.Plan
	service       identity.Service
	before, after policy.Mode
	found         []api.Consequence
}

// add records a consequence once. It is latent unless the mode under which it matters is enforce.
func (x *serviceChange) add(kind, direction, cause string, under policy.Mode) {
	if !slices.ContainsFunc(x.found, func(c api.Consequence) bool { return c.Kind == kind && c.Direction == direction }) {
		x.found = append(x.found, api.Consequence{
			Kind: kind, Service: x.service.String(), Direction: direction, Cause: cause, Latent: under != policy.Enforce,
		})
	}
}

func (x *serviceChange) compareModes() {
	switch {
	case x.before == x.after:
	case x.after == policy.Enforce:
		x.add(api.ConsequenceEnforces, "", "mode "+x.after.String(), x.after)
	case x.before == policy.Enforce:
		x.add(api.ConsequenceEndsEnforcement, "", "mode "+x.after.String(), x.before)
	}
}

func (x *serviceChange) comparePolicies(w *identity.Workload) {
	old, next := x.plan.Before.Set, x.plan.After.Set
	for _, d := range []policy.Direction{policy.Ingress, policy.Egress} {
		switch before, after := old.Selecting(w, d), next.Selecting(w, d); {
		case len(before) == 0 && len(after) > 0:
			x.add(api.ConsequenceIsolates, d.String(), after[0].Key().String(), x.after)
		case len(before) > 0 && len(after) == 0:
			x.add(api.ConsequenceEndsIsolation, d.String(), before[0].Key().String(), x.before)
		}
	}

	switch before, after := old.ClosesNode(w), next.ClosesNode(w); {
	case before == nil && after != nil:
		x.add(api.ConsequenceClosesNode, "", after.Key().String(), x.after)
	case before != nil && after == nil:
		x.add(api.ConsequenceOpensNode, "", before.Key().String(), x.before)
	}

	// A list that allows every name is a decision, and one with too many names has a warning of its own.
	switch before, after := old.Lookups(w), next.Lookups(w); {
	case len(before.Policies) == 0 && after.Restricted():
		x.add(api.ConsequenceRestrictsLookups, "", after.Policies[0].Key().String(), x.after)
	case before.Restricted() && len(after.Policies) == 0:
		x.add(api.ConsequenceOpensLookups, "", before.Policies[0].Key().String(), x.before)
	}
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
