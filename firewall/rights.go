package firewall

import (
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/sockdiag"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// rights answers for single connections what the sets answer for packets.
type rights struct {
	egress, ingress *sideRights
	own             map[netip.Addr]bool
}

type sideRights struct {
	open bool
	named
	denied named
}

// named is what a list of entries names.
type named struct {
	list policy.List
	more map[netip.Addr]*heldName // by DNS name
}

// right is a peer with a protocol and a server port, or an ICMP type.
type right struct {
	peer  netip.Addr
	proto identity.Protocol
	port  uint16
}

func newRights(spec Spec) *rights {
	r := &rights{newSideRights(spec.Sides.Egress), newSideRights(spec.Sides.Ingress), map[netip.Addr]bool{}}
	for _, ifc := range spec.Interfaces {
		for _, a := range ifc.Addrs {
			r.own[a.Unmap().WithZone("")] = true
		}
	}
	return r
}

func newSideRights(side policy.Side) *sideRights {
	return &sideRights{!side.Isolated, newNamed(side.Entries), newNamed(side.Denied)}
}

func newNamed(list policy.List) named { return named{list: list} }

// allow says whether the side lets the connection be: it is open or an entry names it, and nothing
// denies it.
func (s *sideRights) allow(r right) bool { return (s.open || s.names(r)) && !s.denied.names(r) }

// lists says whether the side is not open and allows it all the same.
func (s *sideRights) lists(r right) bool { return !s.open && s.allow(r) }

// unnamed says whether the side allows it by a right that names no port.
func (s *sideRights) unnamed(r right) bool { return (s.open || s.wide(r)) && !s.denied.names(r) }

// admits says whether the side lets a peer be by a right that names no port, on some port.
func (s *sideRights) admits(peer netip.Addr) bool {
	return s.open || s.any(peer, func(e policy.Entry) bool { return e.Form() != policy.FormPort })
}

func (n *named) names(r right) bool {
	return n.any(r.peer, func(e policy.Entry) bool { return e.Covers(r.proto, r.port) })
}

// wide is names without the exact entries of ports.
func (n *named) wide(r right) bool {
	return n.any(r.peer, func(e policy.Entry) bool { return e.Form() != policy.FormPort && e.Covers(r.proto, r.port) })
}

// any says whether one of the entries about a peer is so.
func (n *named) any(peer netip.Addr, so func(policy.Entry) bool) bool {
	if slices.ContainsFunc(n.list.At(peer), so) {
		return true
	}
	if h := n.more[peer]; h != nil && slices.ContainsFunc(h.entries, so) {
		return true
	}
	for e := range n.list.Around(peer) {
		if so(e) {
			return true
		}
	}
	return false
}

// allowSocket judges a TCP connection. listening says that something still listens on its own port.
func (r *rights) allowSocket(s sockdiag.Socket, listening bool) bool {
	peer := s.Remote.Addr()
	if peer.IsLoopback() || peer == s.Local.Addr() || r.own[peer] {
		return true
	}
	ask, answer := right{peer, identity.TCP, s.Remote.Port()}, right{peer, identity.TCP, s.Local.Port()}
	if listening {
		return r.ingress.allow(answer) || r.egress.lists(ask)
	}
	return r.egress.allow(ask) || r.ingress.lists(answer)
}

// allowReply judges what a set of what may be answered remembers: peer, protocol, own port. For
// ICMP it is an echo request of either direction, and the port its identifier.
func (r *rights) allowReply(k right) bool {
	switch k.proto {
	case identity.ICMP:
		k.port = 8
	case identity.ICMPv6:
		k.port = 128
	default:
		return r.ingress.allow(k)
	}
	return r.ingress.allow(k) || r.egress.allow(k)
}
