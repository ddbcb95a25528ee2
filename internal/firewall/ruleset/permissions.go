package ruleset

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/sockdiag"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// AllowsPeer says whether the side lets the peer connect on any TCP port: what is known of a connection
// whose port was rewritten. The guard knows the port, and lets no frame of a revoked one out.
func (s *SidePermissions) AllowsPeer(peer netip.Addr) bool {
	return s.open || s.any(peer, func(e policy.Entry) bool {
		return e.Protocol == identity.AnyProtocol || e.Protocol == identity.TCP || e.EndProtocol >= identity.TCP
	})
}

// Covers reports whether policy still allows the request that an element of a reply set records.
func (r *Permissions) Covers(s *nft.Set, e nft.Element) bool {
	if strings.HasPrefix(s.Name, "clients") {
		return r.egress.Allows(ReadAccess(s, e))
	}
	return r.AllowReply(ReadAccess(s, e))
}

// Permissions answers for single connections what the sets answer for packets.
type Permissions struct {
	egress, Ingress *SidePermissions
	own             map[netip.Addr]bool
}

// SidePermissions evaluates single connections of one direction.
type SidePermissions struct {
	open bool
	named
	denied named
}

// named is what a list of entries names.
type named struct {
	list policy.List
	more func(netip.Addr) []policy.Entry // entries by DNS name; may be nil
}

// Access is a peer with a protocol and a server port, or an ICMP type.
type Access struct {
	Peer  netip.Addr
	Proto identity.Protocol
	Port  uint16
}

// NewPermissions returns the permissions of a spec. byName returns the egress entries that DNS names give an address.
func NewPermissions(spec Spec, byName func(netip.Addr) []policy.Entry) *Permissions {
	r := &Permissions{NewSidePermissions(spec.Sides.Egress), NewSidePermissions(spec.Sides.Ingress), map[netip.Addr]bool{}}
	if AllowsNames(spec) {
		r.egress.more = byName
	}
	for _, ifc := range spec.Interfaces {
		for _, a := range ifc.Addrs {
			r.own[a.Unmap().WithZone("")] = true
		}
	}
	return r
}

// NewSidePermissions returns the permissions of a side, without those by DNS name.
func NewSidePermissions(side policy.Side) *SidePermissions {
	return &SidePermissions{!side.Isolated, newNamed(side.Entries), newNamed(side.Denied)}
}

func newNamed(list policy.List) named { return named{list: list} }

// Allows says whether the side lets the connection be: it is open or an entry names it, and nothing
// denies it.
func (s *SidePermissions) Allows(r Access) bool { return (s.open || s.names(r)) && !s.denied.names(r) }

// lists says whether the side is not open and allows it all the same.
func (s *SidePermissions) lists(r Access) bool { return !s.open && s.Allows(r) }

// AllowsWidely says whether the side allows it by a right that names no port.
func (s *SidePermissions) AllowsWidely(r Access) bool {
	return (s.open || s.wide(r)) && !s.denied.names(r)
}

// Admits says whether the side lets a peer be by a right that names no port, on some port.
func (s *SidePermissions) Admits(peer netip.Addr) bool {
	return s.open || s.any(peer, func(e policy.Entry) bool { return e.Form() != policy.FormPort })
}

func (n *named) names(r Access) bool {
	return n.any(r.Peer, func(e policy.Entry) bool { return e.Covers(r.Proto, r.Port) })
}

// wide is names without the exact entries of ports.
func (n *named) wide(r Access) bool {
	return n.any(r.Peer, func(e policy.Entry) bool { return e.Form() != policy.FormPort && e.Covers(r.Proto, r.Port) })
}

// any says whether one of the entries about a peer is so.
func (n *named) any(peer netip.Addr, so func(policy.Entry) bool) bool {
	if slices.ContainsFunc(n.list.At(peer), so) {
		return true
	}
	if n.more != nil && slices.ContainsFunc(n.more(peer), so) {
		return true
	}
	for e := range n.list.Around(peer) {
		if so(e) {
			return true
		}
	}
	return false
}

// AllowSocket judges a TCP connection. listening says that something still listens on its own port.
func (r *Permissions) AllowSocket(s sockdiag.Socket, listening bool) bool {
	peer := s.Remote.Addr()
	if peer.IsLoopback() || peer == s.Local.Addr() || r.own[peer] {
		return true
	}
	ask, answer := Access{peer, identity.TCP, s.Remote.Port()}, Access{peer, identity.TCP, s.Local.Port()}
	if listening {
		return r.Ingress.Allows(answer) || r.egress.lists(ask)
	}
	return r.egress.Allows(ask) || r.Ingress.lists(answer)
}

// AllowReply judges what a set of what may be answered remembers: peer, protocol, own port. For
// ICMP it is an echo request of either direction, and the port its identifier.
func (r *Permissions) AllowReply(k Access) bool {
	switch k.Proto {
	case identity.ICMP:
		k.Port = 8
	case identity.ICMPv6:
		k.Port = 128
	default:
		return r.Ingress.Allows(k)
	}
	return r.Ingress.Allows(k) || r.egress.Allows(k)
}

// ReadAccess reads an element of served (peer . protocol . own port) or of clients (peer . peer's
// port . own port) as the right that it stands on.
func ReadAccess(s *nft.Set, e nft.Element) Access {
	if e == nft.Catchall { // somebody else's
		return Access{}
	}
	n := s.Key[0].Padded()
	addr, _ := netip.AddrFromSlice([]byte(e.Key[:n]))
	if len(s.Key) == 1 {
		return Access{Peer: addr}
	}
	rest := []byte(e.Key[n:])
	if s.Key[1] == nft.InetService {
		return Access{addr, identity.UDP, binary.BigEndian.Uint16(rest)}
	}
	return Access{addr, identity.Protocol(rest[0]), binary.BigEndian.Uint16(rest[4:])}
}
