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

// AllowsPeer reports whether the side allows a peer on any TCP port. It is for connections whose original port is
// unknown because of NAT. The guard sees that port, and still drops the frames of a revoked connection.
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

// Permissions evaluates open connections in user space, with the same result as the kernel's sets give for packets.
type Permissions struct {
	egress, Ingress *SidePermissions
	own             map[netip.Addr]bool
}

// SidePermissions evaluates single connections of one direction.
type SidePermissions struct {
	open bool
	entryIndex
	denied entryIndex
}

// entryIndex looks up the entries that apply to a peer.
type entryIndex struct {
	list   policy.List
	byName func(netip.Addr) []policy.Entry // entries by DNS name; may be nil
}

// Access is a peer with a protocol and a server port, or an ICMP type.
type Access struct {
	Peer  netip.Addr
	Proto identity.Protocol
	Port  uint16
}

// NewPermissions returns the permissions of a spec. byName returns the egress entries that DNS names give an address.
func NewPermissions(spec Spec, byName func(netip.Addr) []policy.Entry) *Permissions {
	r := &Permissions{
		egress:  NewSidePermissions(spec.Sides.Egress),
		Ingress: NewSidePermissions(spec.Sides.Ingress),
		own:     map[netip.Addr]bool{},
	}
	if AllowsNames(spec) {
		r.egress.byName = byName
	}
	for _, ifc := range spec.Interfaces {
		for _, a := range ifc.Addrs {
			r.own[a.Unmap().WithZone("")] = true
		}
	}
	return r
}

// NewSidePermissions returns the permissions of a side. It ignores permissions by DNS name.
func NewSidePermissions(side policy.Side) *SidePermissions {
	return &SidePermissions{
		open:       !side.Isolated,
		entryIndex: entryIndex{list: side.Entries},
		denied:     entryIndex{list: side.Denied},
	}
}

// Allows reports whether the side is open or has a matching entry, and has no matching denial.
func (s *SidePermissions) Allows(r Access) bool {
	return (s.open || s.covers(r)) && !s.denied.covers(r)
}

// allowsExplicitly reports whether the side is isolated and allows the access.
func (s *SidePermissions) allowsExplicitly(r Access) bool { return !s.open && s.Allows(r) }

// AllowsWidely reports whether the side allows the access without an exact permission.
func (s *SidePermissions) AllowsWidely(r Access) bool {
	return (s.open || s.coversNonExact(r)) && !s.denied.covers(r)
}

// Admits reports whether the side is open or has a permission for the peer that is not exact.
func (s *SidePermissions) Admits(peer netip.Addr) bool {
	return s.open || s.any(peer, func(e policy.Entry) bool { return e.Form() != policy.FormPort })
}

func (n *entryIndex) covers(r Access) bool {
	return n.any(r.Peer, func(e policy.Entry) bool { return e.Covers(r.Proto, r.Port) })
}

// coversNonExact is like covers, but ignores exact entries.
func (n *entryIndex) coversNonExact(r Access) bool {
	return n.any(r.Peer, func(e policy.Entry) bool { return e.Form() != policy.FormPort && e.Covers(r.Proto, r.Port) })
}

// any reports whether an entry for the peer satisfies a condition.
func (n *entryIndex) any(peer netip.Addr, match func(policy.Entry) bool) bool {
	if slices.ContainsFunc(n.list.At(peer), match) {
		return true
	}
	if n.byName != nil && slices.ContainsFunc(n.byName(peer), match) {
		return true
	}
	for e := range n.list.Around(peer) {
		if match(e) {
			return true
		}
	}
	return false
}

// Allows reports whether policy allows a request in one direction.
func (r *Permissions) Allows(d policy.Direction, k Access) bool {
	if d == policy.Egress {
		return r.egress.Allows(k)
	}
	return r.Ingress.Allows(k)
}

// AllowSocket reports whether policy allows a TCP connection. If its origin is unknown, either direction can allow it.
// If it is not confirmed, the opposite direction can too, but only through an entry and not by being open.
func (r *Permissions) AllowSocket(s sockdiag.Socket) bool {
	peer := s.Remote.Addr()
	if peer.IsLoopback() || peer == s.Local.Addr() || r.own[peer] {
		return true
	}
	outgoing := Access{peer, identity.TCP, s.Remote.Port()}
	incoming := Access{peer, identity.TCP, s.Local.Port()}
	if s.Origin == sockdiag.Unknown {
		return r.Ingress.Allows(incoming) || r.egress.Allows(outgoing)
	}
	if s.Origin == sockdiag.Accepted {
		return r.Ingress.Allows(incoming) || !s.Confirmed && r.egress.allowsExplicitly(outgoing)
	}
	return r.egress.Allows(outgoing) || !s.Confirmed && r.Ingress.allowsExplicitly(incoming)
}

// AllowReply evaluates an element of the reply set "served": peer, protocol and own port. For ICMP the element is an
// echo request of either direction, and the port is its identifier.
func (r *Permissions) AllowReply(k Access) bool {
	switch k.Proto {
	case identity.ICMP:
		k.Port = 8 // echo request
	case identity.ICMPv6:
		k.Port = 128 // echo request
	default:
		return r.Ingress.Allows(k)
	}
	return r.Ingress.Allows(k) || r.egress.Allows(k)
}

// ReadAccess returns the access that an element of a reply set depends on. The key of "served" is peer . protocol . own
// port, and the key of "clients" is peer . peer's port . own port.
func ReadAccess(s *nft.Set, e nft.Element) Access {
	if e == nft.Catchall { // added by another program
		return Access{}
	}
	n := s.Key[0].Padded()
	addr, _ := netip.AddrFromSlice([]byte(e.Key[:n]))
	if len(s.Key) == 1 {
		return Access{Peer: addr}
	}
	afterAddr := []byte(e.Key[n:])
	if s.Key[1] == nft.InetService {
		return Access{addr, identity.UDP, binary.BigEndian.Uint16(afterAddr)}
	}
	return Access{addr, identity.Protocol(afterAddr[0]), binary.BigEndian.Uint16(afterAddr[4:])}
}
