package state

import (
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// ShadowSets has the policy sets needed to evaluate shadows.
type ShadowSets struct {
	Set  *policy.Set // with every shadow active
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
	return &ShadowSets{Set: snap.Promoted(), only: only}, err
}
