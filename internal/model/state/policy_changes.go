package state

import (
	"fmt"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// PolicyChange is one policy before and after a change. nil means that it does not exist.
type PolicyChange struct {
	PolicyRef
	Before, After *Policy
}

// IsOf reports whether the changed policy belongs to a source.
func (x PolicyChange) IsOf(source string) bool {
	if x.After != nil {
		return x.After.From == source
	}
	return x.Before.From == source
}

// DiffPolicies lists the policies whose text or source differs, sorted.
func DiffPolicies(before, after map[PolicyRef]Policy) []PolicyChange {
	var out []PolicyChange
	for ref, b := range before {
		if a, stays := after[ref]; !stays {
			out = append(out, PolicyChange{ref, &b, nil})
		} else if !b.Same(a) {
			out = append(out, PolicyChange{ref, &b, &a})
		}
	}
	for ref, a := range after {
		if _, existed := before[ref]; !existed {
			out = append(out, PolicyChange{ref, nil, &a})
		}
	}
	slices.SortFunc(out, func(a, b PolicyChange) int { return ComparePolicyRefs(a.PolicyRef, b.PolicyRef) })
	return out
}

// With returns the policies in wanted as of a time, and how they differ from the receiver. If they do not differ, it
// returns the receiver. Unchanged policies are shared, so that compilers can skip them. The result owns wanted.
func (snap *Policies) With(wanted map[PolicyRef]Policy, at time.Time) (*Policies, []PolicyChange, error) {
	changes := DiffPolicies(snap.ByRef, wanted)
	if len(changes) == 0 {
		return snap, nil, nil
	}
	if len(wanted) > MaxPolicies {
		return nil, nil, fmt.Errorf("%d policies, limit %d; nothing was changed", len(wanted), MaxPolicies)
	}
	var gone []policy.Key
	var toAdd []policy.Policy
	for _, x := range changes {
		if x.After == nil {
			gone = append(gone, x.Key)
		} else {
			toAdd = append(toAdd, x.After.storedAs(x.PolicyRef))
		}
	}
	for _, key := range gone { // Without removes a policy together with its shadow, so add the one that stays
		for _, ref := range []PolicyRef{{Key: key, Shadow: false}, {Key: key, Shadow: true}} {
			p, stays := wanted[ref]
			if stays && !slices.ContainsFunc(changes, func(x PolicyChange) bool { return x.PolicyRef == ref }) {
				toAdd = append(toAdd, p.storedAs(ref))
			}
		}
	}
	full, err := snap.Full.Without(gone...).With(toAdd...)
	if err != nil {
		return nil, nil, err
	}
	next := &Policies{Full: full, ByRef: wanted, Expiries: expiries(wanted), carriers: snap.carriers}
	next, err = next.At(at)
	return next, changes, err
}

// storedAs returns the policy as an active policy or a shadow, according to its reference.
func (p Policy) storedAs(ref PolicyRef) policy.Policy {
	p.Policy.Shadow = ref.Shadow
	return p.Policy
}
