package state

import (
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/permit"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// ShadowSets has the policy sets needed to evaluate shadows.
type ShadowSets struct {
	Set  *policy.Set // with every shadow active, except those of an incomplete group
	only *policy.Set // the shadows, as if nothing else were active
}

// Selecting lists the shadows that select a workload in a direction.
func (t *ShadowSets) Selecting(w *identity.Workload, dir policy.Direction) []PolicyRef {
	var out []PolicyRef
	for _, p := range t.only.About(w, dir) {
		out = append(out, PolicyRef{Key: p.Key(), Shadow: true})
	}
	return out
}

// newShadowSets returns nil if there are no shadows.
func newShadowSets(snap *Policies) (*ShadowSets, error) {
	var list []policy.Policy
	for ref, p := range snap.ByRef {
		if ref.Shadow {
			p.Policy.Shadow = false
			list = append(list, p.Policy)
		}
	}
	if len(list) == 0 {
		return nil, nil
	}
	only, err := policy.NewSet(list...)
	sets := &ShadowSets{Set: snap.Set, only: only}
	if complete := completeShadows(list); len(complete) > 0 {
		sets.Set = snap.Promoted(complete...)
	}
	return sets, err
}

// completeShadows omits the shadows that depend on missing ones. Kubernetes delivers the shadows of a narrowing one by
// one, and one of them alone may deny a call that another allows.
func completeShadows(shadows []policy.Policy) (out []PolicyRef) {
	sizes := map[string]int{}
	for i := range shadows {
		sizes[permit.TriedBy(&shadows[i]).Group]++
	}
	for i := range shadows {
		if tried := permit.TriedBy(&shadows[i]); tried.Group == "" || tried.IsComplete(sizes[tried.Group]) {
			out = append(out, PolicyRef{Key: shadows[i].Key(), Shadow: true})
		}
	}
	return out
}
