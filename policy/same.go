package policy

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// SameFor reports whether two sets give a workload the same entries and grants, in every view. It
// is cheap because it compares the selecting policies by pointer. It therefore returns false for
// equal policies that were compiled separately instead of being carried over by [Set.With] or
// [Set.Without].
func (s *Set) SameFor(other *Set, w *identity.Workload) bool {
	if s == other || w == nil || w.HostNetwork {
		return true
	}

	for _, d := range []Direction{Egress, Ingress} {
		applies := func(c *compiled) bool { return c.sideRules(d) != nil && c.selected(w) }
		if !sameAmong(s.spaces[w.Namespace], other.spaces[w.Namespace], applies) {
			return false
		}
		for tier := range s.tiers {
			if !sameAmong(s.tiers[tier], other.tiers[tier], applies) {
				return false
			}
		}
	}
	return sameAmong(s.grants, other.grants, func(c *compiled) bool { return c.selected(w) })
}

// sameAmong reports whether two lists have the same policies that apply, in the same order.
func sameAmong(a, b []*compiled, applies func(*compiled) bool) bool {
	// A change leaves most of a list in place, and evaluating selectors would cost far more than comparing pointers.
	for len(a) > 0 && len(b) > 0 && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	for len(a) > 0 && len(b) > 0 && a[len(a)-1] == b[len(b)-1] {
		a, b = a[:len(a)-1], b[:len(b)-1]
	}

	applying := func(list []*compiled) []*compiled {
		return slices.DeleteFunc(slices.Clone(list), func(c *compiled) bool { return !applies(c) })
	}
	return slices.Equal(applying(a), applying(b))
}
