package desired

import (
	"fmt"
	"maps"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/store"
	"github.com/bulkhead-firewall/bulkhead/internal/text/nearest"
)

// warnUnknownServices adds a warning for each service that is neither known nor selected by the plan's policies.
// It is not an error, because a mode may be set before the service is deployed.
func (st *State) warnUnknownServices(p *Plan, prefix string, services ...identity.Service) {
	if len(services) == 0 {
		return
	}
	known, remembered := st.Services(), st.index.Services()
	for _, r := range remembered {
		if app := r.Application(); app.Name != "" {
			known[app] = true
		}
	}
	var names []string
	for s := range known {
		names = append(names, s.String())
	}
	for _, s := range services {
		if !known[s] && len(p.Result.Warnings) < MaxWarnings && !selectsByName(p.Wanted, s, remembered) {
			hint := nearest.Hint(s.String(), names, "the mode applies once it is deployed")
			p.Result.Warnings = append(p.Result.Warnings, fmt.Sprintf("%sservice %s: not known; %s", prefix, s, hint))
		}
	}
}

// Services returns the services that run, have run, are in the inventory or the graph, or have their own mode.
func (st *State) Services() map[identity.Service]bool {
	out := map[identity.Service]bool{}
	for _, w := range st.index.View().Workloads {
		out[w.Service] = true
	}
	for _, r := range st.index.Services() {
		out[r.Service()] = true
	}
	for _, s := range st.Snapshot().Modes.Named() {
		if !state.IsMembership(s) && s.Name != "" {
			out[s] = true
		}
	}
	for _, e := range st.hooks.Edges() {
		for _, end := range []flow.End{e.Client, e.Server} {
			if end.Kind == identity.Pod {
				out[end.Service] = true
			}
		}
	}
	return out
}

// selectsByName reports whether a policy selects pods labeled with the name of a future service, and no known
// service.
func selectsByName(held map[store.PolicyRef]Policy, s identity.Service, known []*identity.Remembered) bool {
	for policyRef, p := range held {
		values := slices.Collect(maps.Values(p.Spec.PodSelector.MatchLabels))
		for _, x := range p.Spec.PodSelector.MatchExpressions {
			values = append(values, x.Values...)
		}
		if policyRef.Namespace != s.Namespace || !slices.Contains(values, s.Name) {
			continue
		}
		selects, err := metav1.LabelSelectorAsSelector(&p.Spec.PodSelector)
		if err == nil && !slices.ContainsFunc(known, func(r *identity.Remembered) bool {
			return r.Namespace == s.Namespace && selects.Matches(labels.Set(r.Labels))
		}) {
			return true
		}
	}
	return false
}
