package helddenial

import (
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/portset"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// change is a change of policy as one workload sees it. Both states have the current view.
type change struct {
	before, after *state.State
	me            *identity.Workload
}

// everywhere has all addresses.
var everywhere = []netip.Prefix{netip.PrefixFrom(netip.IPv4Unspecified(), 0), netip.PrefixFrom(netip.IPv6Unspecified(), 0)}

// comparing has an element for each running [change.allMoved]. A comparison needs memory for every added peer, and all
// workloads of a node begin theirs at the same time, so only a few run at once.
var comparing = make(chan struct{}, 2)

// allMoved is like [change.moved] for both directions and all peers. had is nil if the earlier sides are unknown.
func (c change) allMoved(had *policy.Sides, has policy.Sides) []Denial {
	comparing <- struct{}{}
	defer func() { <-comparing }()

	servers, clients := everywhere, everywhere
	if had != nil {
		servers, clients = widened(had.Egress, has.Egress), widened(had.Ingress, has.Ingress)
	}
	return slices.Concat(c.moved(policy.Egress, servers), c.moved(policy.Ingress, clients))
}

// moved returns the calls with some peers that the workload begins to allow while their other end begins to deny them.
func (c change) moved(dir policy.Direction, peers []netip.Prefix) (out []Denial) {
	for addr, peer := range c.peersIn(peers) {
		if peer.ID == c.me.ID || !mayDenyMore(c.before, c.after, peer) {
			continue
		}
		if d := c.denial(dir, peer, addr); len(d.Ports) > 0 {
			out = append(out, d)
		}
	}
	slices.SortFunc(out, func(a, b Denial) int { return a.Addr.Compare(b.Addr) })
	return out
}

// mayDenyMore reports whether a workload enforces other policies than it did.
func mayDenyMore(before, after *state.State, w *identity.Workload) bool {
	return after.Enforces(w) && (!before.Enforces(w) || !after.SetOf(w.ID).SameFor(before.SetOf(w.ID), w))
}

// denial returns the calls with one address whose denial moves from the workload to the peer. It may have no ports.
func (c change) denial(dir policy.Direction, peer *identity.Workload, addr netip.Addr) Denial {
	d := Denial{Outgoing: dir == policy.Egress, Peer: peer, Addr: addr}
	if lost := allowedByPeer(c.before, c.me, d).Without(allowedByPeer(c.after, c.me, d)); len(lost) > 0 {
		gained := allowed(c.after, c.me, dir, peer, addr).Without(allowed(c.before, c.me, dir, peer, addr))
		d.Ports = gained.And(lost)
	}
	return d
}

// widened returns the peers for which a side may allow more than it did.
func widened(had, has policy.Side) []netip.Prefix {
	if had.Isolated && !has.Isolated {
		return everywhere
	}
	out := addedPeers(has.Denied, had.Denied)
	if had.Isolated {
		out = append(out, addedPeers(had.Entries, has.Entries)...)
	}
	return out
}

// addedPeers returns the peers of the entries that only the second list has, regardless of the names of their rules.
func addedPeers(first, second policy.List) (out []netip.Prefix) {
	removed, added := first.Diff(second)
	known := map[policy.Entry]bool{}
	for _, e := range removed {
		e.Rule = ""
		known[e] = true
	}
	for _, e := range added {
		e.Rule = ""
		if !known[e] {
			out = append(out, e.Peer)
		}
	}
	return slices.Compact(out)
}

// peersIn returns the workloads in some prefixes, by address.
func (c change) peersIn(prefixes []netip.Prefix) map[netip.Addr]*identity.Workload {
	out := map[netip.Addr]*identity.Workload{}
	add := func(a netip.Addr) {
		if peer := c.after.View.OwnerFor(c.me, a); peer != nil {
			out[a] = peer
		}
	}
	var builder netipx.IPSetBuilder
	for _, p := range prefixes {
		if p.IsSingleIP() {
			add(p.Addr())
		} else {
			builder.AddPrefix(p)
		}
	}

	blocks, _ := builder.IPSet() // an invalid prefix has no peers
	if len(blocks.Ranges()) == 0 {
		return out
	}
	for _, w := range c.after.View.Workloads {
		for _, a := range w.Addrs {
			if blocks.Contains(a) {
				add(a)
			}
		}
	}
	return out
}

// allowedByPeer returns the ports that the other end of a denial allows for any address of the workload.
func allowedByPeer(s *state.State, me *identity.Workload, d Denial) (out portset.Set) {
	for _, a := range me.Addrs {
		if a.Is4() == d.Addr.Is4() {
			out = out.Or(allowed(s, d.Peer, policy.Egress+policy.Ingress-d.direction(), me, a))
		}
	}
	return out
}

// allowed returns the ports that pass one direction of a workload, for an address of another.
func allowed(s *state.State, w *identity.Workload, dir policy.Direction, other *identity.Workload, addr netip.Addr) (out portset.Set) {
	if !s.Enforces(w) {
		return portset.All
	}
	for _, r := range s.SetOf(w.ID).End(s.View, w, dir).Rulings(identity.Peer{Kind: identity.Pod, Workload: other, Addr: addr}, nil) {
		if r.Allow {
			out = out.Or(r.Ports)
		}
	}
	return out
}
