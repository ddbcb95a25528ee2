package rollout

import (
	"cmp"
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/labels"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// expectedPeerRisks names the workloads that rules allow, and that neither run nor have a policy. Only a release
// check that knows the running services also writes the rules at their own end.
func (r *Run) expectedPeerRisks() []string {
	if r.Facts.Team { // it cannot list the workloads
		return nil
	}

	namespace, project := r.scope()
	var names []string
	for _, peer := range r.Facts.allowedPeers(namespace) {
		inScope := project == "" || directory.Project(peer) == project
		if inScope && !r.Facts.runsOrHasPolicy(namespace, peer) {
			names = append(names, cmp.Or(directory.Owner(peer), labels.FormatLabels(peer)))
		}
	}
	if len(names) == 0 {
		return nil
	}

	const maxNamed = 5
	return []string{fmt.Sprintf("rules allow calls of services that do not run and have no policy, which will be denied: %s; "+
		"check their manifests again after this step", count.List(ordered.Union(names), maxNamed))}
}

// allowedPeers returns the labels by which the Allow rules of a namespace name workloads in it.
func (f *Facts) allowedPeers(namespace string) (out []map[string]string) {
	for _, p := range f.Policies {
		if p.parsed == nil || p.Namespace != namespace || p.Shadow() {
			continue
		}
		for _, rule := range slices.Concat(p.parsed.Spec.Ingress, p.parsed.Spec.Egress) {
			for _, peer := range rule.Peers {
				byLabels := peer.PodSelector != nil && len(peer.PodSelector.MatchLabels) > 0
				if rule.Action == policy.ActionAllow && byLabels && peer.NamespaceSelector == nil {
					out = append(out, peer.PodSelector.MatchLabels)
				}
			}
		}
	}
	return out
}

// runsOrHasPolicy reports whether a workload has some labels, or a policy for one service selects them.
func (f *Facts) runsOrHasPolicy(namespace string, set labels.Set) bool {
	selector := labels.ValidatedSetSelector(set)
	runs := func(w api.Workload) bool { return w.Namespace == namespace && selector.Matches(labels.Set(w.Labels)) }
	selects := func(p ActivePolicy) bool {
		return p.parsed != nil && !p.wide && p.Namespace == namespace && effect.Matches(&p.parsed.Spec.PodSelector, set.Lookup)
	}
	return slices.ContainsFunc(f.Workloads, runs) || slices.ContainsFunc(f.Policies, selects)
}
