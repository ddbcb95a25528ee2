package translate

import (
	"fmt"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// derivedLabelPaths returns the paths of the pod selectors that use a derived label.
func derivedLabelPaths(p *policy.Policy) (out []string) {
	if identity.UsesDerivedLabel(p.Spec.PodSelector) {
		out = append(out, "spec.podSelector")
	}
	eachRule(p, func(d policy.Direction, _ int, path string, r policy.Rule) {
		for i, x := range r.Peers {
			if x.PodSelector != nil && identity.UsesDerivedLabel(*x.PodSelector) {
				out = append(out, peerPath(path, d, i)+".podSelector")
			}
		}
	})
	return out
}

// loseDerivedLabels records the selectors that would select other pods in the target kind.
func (c *conversion) loseDerivedLabels(kind string) {
	for _, path := range derivedLabelPaths(c.source) {
		c.lose(path, fmt.Sprintf("a %s and a %s see different labels: only the native kinds see derived ones", c.source.Kind, kind),
			"nothing was written; add a label to the pod template and select that")
	}
}
