package partial

import (
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Fit returns the part of want that fits in limit entries. It always includes the built-in entries, and those that are
// active and still wanted. The remaining room goes to denials first, and then to new peers of
// ports that are already allowed. An open side is isolated only if all its entries fit.
func Fit(want, active policy.Sides, limit int) policy.Sides {
	egress := newPlan(want.Egress, active.Egress, limit)
	ingress := newPlan(want.Ingress, active.Ingress, limit)
	budget := max(0, limit-egress.kept()-ingress.kept())
	plans := []*plan{egress, ingress}
	slices.SortStableFunc(plans, func(a, b *plan) int { return size(a.want) - size(b.want) })
	for _, p := range plans {
		budget -= p.denied.take(budget)
	}
	for _, p := range plans {
		budget -= p.allow(budget)
	}
	return policy.Sides{Egress: egress.side(), Ingress: ingress.side()}
}

// plan selects the entries of one side.
type plan struct {
	want, active    policy.Side
	allowed, denied selection
	complete        bool // all wanted entries fit
	frozen          bool // the side can only be applied as a whole; the active side stays unless all of it fits
}

func newPlan(want, active policy.Side, limit int) *plan {
	p := &plan{
		want:    want,
		active:  active,
		allowed: split(want.Entries, active.Entries),
		denied:  split(want.Denied, active.Denied),
	}
	// A side cannot be applied in part if its isolation changes. Neither can it if an active block turns into too many single
	// peers, because any selection would cut some of them.
	if want.Isolated != active.Isolated || p.kept()-p.allowed.builtIn > max(limit, size(active)) {
		return &plan{want: want, active: active, frozen: true}
	}
	return p
}

func (p *plan) kept() int {
	if p.frozen {
		return size(p.active)
	}
	return len(p.allowed.kept) + len(p.denied.kept)
}

// allow selects further allowed entries and returns how much room they take.
func (p *plan) allow(budget int) int {
	if missing := size(p.want) - p.kept(); missing <= budget {
		p.complete = true
		return missing
	}
	if len(p.denied.waiting) > 0 {
		return 0 // a new entry could allow a peer whose denial is missing
	}
	ports := map[policy.Entry]bool{}
	for e := range p.active.Entries.All() {
		ports[portsOf(e)] = true
	}
	p.allowed.waiting = slices.DeleteFunc(p.allowed.waiting, func(e policy.Entry) bool { return !ports[portsOf(e)] })
	return p.allowed.take(budget)
}

func portsOf(e policy.Entry) policy.Entry {
	e.Peer = netip.Prefix{}
	e.Rule = ""
	return e
}

func (p *plan) side() policy.Side {
	out := p.want
	switch {
	case p.complete: // all wanted entries fit
	case p.frozen:
		return unchanged(p.want, p.active)
	default:
		out.Entries = policy.ListOf(p.allowed.kept...)
		out.Denied = policy.ListOf(p.denied.kept...)
	}
	return out
}

// selection divides a list into the entries to apply and those that wait for room.
type selection struct {
	kept, waiting []policy.Entry
	builtIn       int
}

// split keeps the wanted entries that are built in or overlap an active one. It cannot test for equality, because
// the kernel merges and splits ranges.
func split(want, active policy.List) (s selection) {
	blocks := slices.DeleteFunc(active.Slice(), func(e policy.Entry) bool { return e.Peer.IsSingleIP() })
	for e := range want.All() {
		overlaps := func(a policy.Entry) bool {
			return a.Peer.Overlaps(e.Peer) && (a.Covers(e.Protocol, e.Port) || e.Covers(a.Protocol, a.Port))
		}
		hosts := active.At(e.Peer.Addr())
		if !e.Peer.IsSingleIP() {
			hosts = slices.Collect(active.Within(e.Peer))
		}
		switch {
		case e.Rule == policy.BuiltInNode, e.Rule == policy.BuiltInDNS, e.Rule == policy.BuiltInSelf:
			s.kept = append(s.kept, e)
			s.builtIn++
		case slices.ContainsFunc(hosts, overlaps) || slices.ContainsFunc(blocks, overlaps):
			s.kept = append(s.kept, e)
		default:
			s.waiting = append(s.waiting, e)
		}
	}
	return s
}

// take keeps up to n waiting entries and returns how many.
func (s *selection) take(n int) int {
	n = min(n, len(s.waiting))
	s.kept = append(s.kept, s.waiting[:n]...)
	s.waiting = s.waiting[n:]
	return n
}
