package flow

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// joinKeepingModes joins policies, and gives each service the mode that it has from the active policies that the list
// replaces. Applying a policy that was generated again therefore neither ends nor begins enforcement.
func joinKeepingModes(list []Suggestion, active *policy.Set, v *identity.View) []Suggestion {
	if active == nil {
		return joinPolicies(list)
	}
	replaced := map[policy.Key]bool{}
	for _, s := range list {
		if p := active.Find(s.Policy.Key()); p != nil && p.WorkloadMode() != policy.Learn {
			replaced[p.Key()] = true
		}
	}

	var byMode [policy.Enforce + 1][]Suggestion
	for _, s := range list {
		mode := policy.Learn
		if w := v.StandIn(s.Service); replaced[s.Policy.Key()] && maySelect(active, s.Policy.Key(), s.Service, v) {
			mode = active.Find(s.Policy.Key()).WorkloadMode()
		} else if w != nil && len(replaced) > 0 { // it may share the policy of another service
			for _, p := range slices.Concat(active.About(w, policy.Ingress), active.About(w, policy.Egress)) {
				if replaced[p.Key()] {
					mode = max(mode, p.WorkloadMode())
				}
			}
		}
		byMode[mode] = append(byMode[mode], s)
	}

	out := joinPolicies(byMode[policy.Learn])
	for _, mode := range []policy.Mode{policy.AlertMode, policy.Enforce} {
		for _, s := range joinPolicies(byMode[mode]) {
			if s.Policy.Annotations == nil {
				s.Policy.Annotations = map[string]string{}
			}
			s.Policy.Annotations[policy.WorkloadModeAnnotation] = mode.String()
			out = append(out, s)
		}
	}
	return out
}

// maySelect reports whether an active policy selects a workload of a service, or the service has none. The policy's name does
// not show that, because the service may have other labels by now. Neither does a stand-in, which lacks a label that has changed.
func maySelect(active *policy.Set, key policy.Key, service identity.Service, v *identity.View) bool {
	own := slices.DeleteFunc(slices.Clone(v.In(service.Namespace)), func(w *identity.Workload) bool { return w.Service != service })
	return len(own) == 0 || slices.ContainsFunc(own, active.Selector(key))
}
