package impact

import (
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Affected returns a function that reports whether a finished plan can make the rules of a service deny more: it starts
// to enforce the service, or changes a policy or an AddressGroup that applies to it. The function is not safe for concurrent use.
func Affected(p *change.Plan, view *identity.View) func(identity.Service) bool {
	changed := map[policy.Key]bool{}
	edited := map[string]bool{} // the namespaces of those; "" for cluster-wide ones
	for _, x := range p.Diff {
		if !x.Shadow {
			changed[x.Key], edited[x.Namespace] = true, true
		}
	}
	isChanged := func(key policy.Key) bool { return changed[key] }
	hasOtherRules := func(w *identity.Workload) bool {
		return slices.ContainsFunc(slices.Concat(p.Before.Deciding(w), p.After.Deciding(w)), isChanged)
	}

	starts := startsEnforcing(p)
	workloadsOf := state.WorkloadsByService(view)
	known := map[identity.Service]bool{}
	return func(s identity.Service) bool {
		if affected, done := known[s]; done {
			return affected
		}
		known[s] = starts(s)
		if !known[s] && (edited[""] || edited[s.Namespace]) {
			workloads := workloadsOf(s)
			known[s] = len(workloads) == 0 || slices.ContainsFunc(workloads, hasOtherRules)
		}
		return known[s]
	}
}

// addAbsences makes a preview incomplete for each affected service that a missing node concerns. The other missing nodes
// are only a risk: their pods may be configured to call an affected service, and not have done so yet.
func (c *comparison) addAbsences(out *api.Preview) {
	if len(c.Absences) == 0 {
		return
	}
	affected := Affected(c.Plan, c.View)
	gaps := map[identity.Service][]string{}
	var unrelated []string
	for _, a := range c.Absences {
		related := false
		for s := range a.Services {
			if affected(s) {
				gaps[s], related = append(gaps[s], a.Gap), true
			}
		}
		if !related && len(a.Services) > 0 {
			unrelated = append(unrelated, a.Node)
		}
	}

	out.Incomplete = slices.Concat(out.Incomplete, c.Absences.GapsOf(affected))
	for _, s := range resolve.SortedServices(gaps) {
		out.Consequences = append(out.Consequences, api.Consequence{
			Kind:    api.ConsequenceIncomplete,
			Service: s.String(),
			Cause:   strings.Join(state.Abridged(gaps[s]), "; "),
			Latent:  c.Modes.Of(s) != policy.Enforce,
		})
	}
	if len(unrelated) > 0 && out.Enforced && !c.HidesNodes {
		out.Risks = append(out.Risks, "the pods of nodes that do not answer were not checked for declared dependencies: "+apirow.FirstNames(unrelated))
	}
}
