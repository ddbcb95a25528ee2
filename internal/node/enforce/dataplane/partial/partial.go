// Package partial computes the rules of a workload whose policy cannot be applied in full: [Fit] if it has too many
// entries, and [Defer] if the peers are not known yet. Both keep allowed traffic passing.
package partial

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Entries returns the number of (peer, protocol, port) entries of both sides.
func Entries(s policy.Sides) int { return size(s.Egress) + size(s.Ingress) }

func size(s policy.Side) int { return s.Entries.Len() + s.Denied.Len() }

// Defer returns want without isolating any side that is open now. Unless revoke is set, isolated sides also stay
// isolated and keep all their active entries.
func Defer(want, active policy.Sides, revoke bool) policy.Sides {
	side := func(want, active policy.Side) policy.Side {
		switch {
		case want.Isolated && !active.Isolated:
			return unchanged(want, active)
		case revoke:
			return want
		case !want.Isolated:
			return unchanged(want, active)
		}
		want.Entries = union(want.Entries, active.Entries)
		want.Denied = union(want.Denied, active.Denied)
		return want
	}
	return policy.Sides{Egress: side(want.Egress, active.Egress), Ingress: side(want.Ingress, active.Ingress)}
}

// Freeze returns want, but with some sides left as they are in active: each side that denies anything now, and each side
// that would begin to deny and for whose direction keep returns true.
func Freeze(want, active policy.Sides, keep func(policy.Direction) bool) policy.Sides {
	side := func(dir policy.Direction, want, active policy.Side) policy.Side {
		if active.Judged() || (want.Judged() && keep(dir)) {
			return unchanged(want, active)
		}
		return want
	}
	want.Egress = side(policy.Egress, want.Egress, active.Egress)
	want.Ingress = side(policy.Ingress, want.Ingress, active.Ingress)
	return want
}

// unchanged returns the active side with the settings that cannot be read back from the kernel.
func unchanged(want, active policy.Side) policy.Side {
	active.Names = want.Names
	active.OnDeny = want.OnDeny
	if active.Isolated {
		active.DeniedBackends = want.DeniedBackends
	}
	return active
}

// union returns the entries of both lists. Entries that differ only in their rule count as equal.
func union(a, b policy.List) policy.List {
	inA := map[policy.Entry]bool{}
	for e := range a.All() {
		e.Rule = ""
		inA[e] = true
	}
	onlyInB := slices.DeleteFunc(b.Slice(), func(e policy.Entry) bool {
		e.Rule = ""
		return inA[e]
	})
	return policy.ListOf(append(a.Slice(), onlyInB...)...)
}
