package ruleset

import (
	"encoding/binary"
	"iter"
	"net/netip"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Directions is the order in which the sides of a workload are listed.
var Directions = [2]policy.Direction{policy.Egress, policy.Ingress}

// peerForms lists the forms that an entry for a single address can have.
var peerForms = []policy.Form{policy.FormPort, policy.FormPeer, policy.FormRange, policy.FormTypes}

// permission is a range of protocols and ports that a peer may use in one direction. For ICMP, the ports are message
// types.
type permission struct {
	dir      policy.Direction
	form     policy.Form
	interval // the interval has no addresses, and is zero for FormPeer
}

// permissionSize is the length of an encoded permission.
const permissionSize = 8

func (p permission) appendTo(b []byte) []byte {
	b = append(b, byte(p.dir), byte(p.form), p.protoLo, p.protoHi)
	return binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16(b, p.portLo), p.portHi)
}

// Signature encodes the permissions that a peer has from single-address entries: the digit of its family, followed by
// the encoded permissions in sorted order. Ranges are disjoint, so the signature can be reconstructed from the kernel's
// sets.
type Signature string

func newSignature(v6 bool, list []permission) Signature {
	return Signature(appendSignature(nil, v6, list))
}

// appendSignature appends the signature of the permissions in list, which it sorts and compacts in place.
func appendSignature(b []byte, v6 bool, list []permission) []byte {
	slices.SortFunc(list, func(a, b permission) int {
		var x, y [permissionSize]byte
		return slices.Compare(a.appendTo(x[:0]), b.appendTo(y[:0]))
	})
	b = slices.Grow(b, 1+len(list)*permissionSize)
	b = append(b, Family{V6: v6}.Digit()...)
	for _, p := range slices.Compact(list) {
		b = p.appendTo(b)
	}
	return b
}

func (s Signature) v6() bool { return strings.HasPrefix(string(s), "6") }

// permissions iterates over the signature's permissions in one direction.
func (s Signature) permissions(d policy.Direction) iter.Seq[permission] {
	return func(yield func(permission) bool) {
		for rest := s[1:]; rest != ""; rest = rest[permissionSize:] {
			p := permission{policy.Direction(rest[0]), policy.Form(rest[1]), interval{protoLo: rest[2], protoHi: rest[3],
				portLo: uint16(rest[4])<<8 | uint16(rest[5]), portHi: uint16(rest[6])<<8 | uint16(rest[7])}}
			if p.dir == d && !yield(p) {
				return
			}
		}
	}
}

func (s Signature) has(d policy.Direction, form policy.Form) bool {
	for p := range s.permissions(d) {
		if p.form == form {
			return true
		}
	}
	return false
}

// intervalCost is roughly the kernel memory of an element of an interval set, in elements of a hash set.
const intervalCost = 8

// cost returns the kernel memory that a peer with this signature needs if it is not in a group. The unit is one element
// of a hash set.
func (s Signature) cost() (n int) {
	for _, d := range Directions {
		for p := range s.permissions(d) {
			if p.form == policy.FormRange || p.form == policy.FormTypes {
				n += intervalCost
			} else {
				n++
			}
		}
	}
	return n
}

// signer computes the signatures of the peers of a workload. It is not safe for concurrent use.
type signer struct {
	allowed [2]policy.List // indexed like Directions
	cursors [2]policy.Cursor
	denied  [2]entryIndex

	list []permission // reused between calls
	buf  []byte       // the latest signature; nil before the first

	// The peer of the latest signature.
	v6      bool
	entries [2][]policy.Entry
}

func newSigner(sides []Side) (s signer) {
	for i, side := range sides {
		s.allowed[i] = side.Allowed.List
		s.cursors[i] = side.Allowed.List.Cursor()
		s.denied[i] = entryIndex{list: side.Allowed.Except}
	}
	return s
}

// of returns the signature of a peer, which is valid until the next call.
func (s *signer) of(a netip.Addr) []byte {
	return s.sign(a, [2][]policy.Entry{s.at(0, a), s.at(1, a)})
}

// ofEntries is like of, for a peer whose entries in one direction are at hand.
func (s *signer) ofEntries(i int, known []policy.Entry) []byte {
	a := known[0].Peer.Addr()
	var entries [2][]policy.Entry
	entries[i] = known
	entries[1-i] = s.at(1-i, a)
	return s.sign(a, entries)
}

// at returns the entries of a peer in one direction.
func (s *signer) at(i int, a netip.Addr) []policy.Entry {
	if s.allowed[i].Len() == 0 {
		return nil
	}
	return s.cursors[i].At(a)
}

// sign returns the signature of a peer with these entries, which are indexed like Directions.
func (s *signer) sign(a netip.Addr, entries [2][]policy.Entry) []byte {
	if s.buf != nil && s.v6 == a.Is6() && s.likeLatest(0, entries[0]) && s.likeLatest(1, entries[1]) {
		return s.buf
	}
	s.v6 = a.Is6()
	s.entries = entries
	s.list = slices.Grow(s.list[:0], len(entries[0])+len(entries[1]))
	s.add(0, a)
	s.add(1, a)
	s.buf = appendSignature(s.buf[:0], s.v6, s.list)
	return s.buf
}

// likeLatest reports whether the entries of a peer in one direction give it the same permissions as the latest peer.
func (s *signer) likeLatest(i int, entries []policy.Entry) bool {
	latest := s.entries[i]
	if s.denied[i].list.Len() > 0 || len(entries) != len(latest) {
		return false
	}
	for k := range entries {
		if !samePorts(&entries[k], &latest[k]) {
			return false
		}
	}
	return true
}

func samePorts(a, b *policy.Entry) bool {
	return a.Protocol == b.Protocol && a.EndProtocol == b.EndProtocol && a.Port == b.Port && a.EndPort == b.EndPort
}

// add appends the permissions of a peer in one direction to s.list.
func (s *signer) add(i int, a netip.Addr) {
	entries := s.entries[i]
	d := Directions[i]
	if slices.ContainsFunc(entries, func(e policy.Entry) bool { return e.Form() == policy.FormPeer }) {
		s.list = append(s.list, permission{dir: d, form: policy.FormPeer})
		return
	}
	var ranges, types []interval
	for _, e := range entries {
		switch e.Form() {
		case policy.FormPort:
			if !s.denied[i].covers(Access{a, e.Protocol, e.Port}) {
				port := interval{protoLo: uint8(e.Protocol), protoHi: uint8(e.Protocol), portLo: e.Port, portHi: e.Port}
				s.list = append(s.list, permission{d, policy.FormPort, port})
			}
		case policy.FormRange:
			ranges = appendInterval(ranges, e)
		case policy.FormTypes:
			types = appendInterval(types, e)
		}
	}
	s.addIntervals(d, policy.FormRange, ranges)
	s.addIntervals(d, policy.FormTypes, types)
}

func (s *signer) addIntervals(d policy.Direction, form policy.Form, list []interval) {
	if len(list) > 1 {
		list = disjoint(list)
	}
	for _, b := range list {
		if form == policy.FormTypes {
			b.protoLo = uint8(Family{V6: b.lo.Is6()}.ICMP())
			b.portHi = min(b.portHi, 255)
			b.protoHi = b.protoLo
		}
		b.span = span{}
		s.list = append(s.list, permission{d, form, b})
	}
}

// eachPeer calls do once for every address of a family that has a single-address entry, with its signature.
func (s *signer) eachPeer(v6 bool, do func(a netip.Addr, signature []byte)) {
	matchesPackets := func(e policy.Entry) bool { return e.Form() != policy.FormNothing }
	for i, list := range s.allowed {
		for entries := range list.Peers(v6, peerForms...) {
			peer := entries[0].Peer
			if !peer.IsSingleIP() {
				continue
			}
			seenInEgress := i > 0 && slices.ContainsFunc(s.at(0, peer.Addr()), matchesPackets)
			if !seenInEgress {
				do(peer.Addr(), s.ofEntries(i, entries))
			}
		}
	}
}
