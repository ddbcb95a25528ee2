package firewall

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// A peer with several ports, or with permissions in both directions, takes several set elements. If many peers have
// the same permissions, they form a group instead: one set has their addresses, and the rules add the ports.
// The layout changes no verdict. A group's ports count as exact keys, and its "every port" as the _any set.

const (
	// minGroupSize is the number of peers from which a group is worth its additional lookups.
	minGroupSize = 256
	// maxGroups limits the groups of a family, and so the lookups of a packet. Other peers stay in the usual sets.
	maxGroups = 4

	groupPrefix = "group"
	// everyPort stands for all protocols and ports in a signature.
	everyPort = "*"
)

var directions = [2]policy.Direction{policy.Egress, policy.Ingress}

// signature is what a peer may do by entries of its own address: the family, the length of the egress part, and
// the egress and ingress parts. A part is empty, everyPort, or sorted keys of protocol . port.
type signature string

const signatureHeader = 5

func newSignature(v6 bool, egress, ingress string) signature {
	return signature(sealSignature(slices.Concat(make([]byte, signatureHeader), []byte(egress), []byte(ingress)), v6, len(egress)))
}

// sealSignature fills in the header.
func sealSignature(b []byte, v6 bool, egressLen int) []byte {
	b[0] = ruleFamily{v6: v6}.digit()[0]
	binary.BigEndian.PutUint32(b[1:], uint32(egressLen))
	return b
}

func (s signature) v6() bool { return s[0] == '6' }

func (s signature) part(d policy.Direction) string {
	end := signatureHeader + int(binary.BigEndian.Uint32([]byte(s[1:signatureHeader])))
	if d == policy.Egress {
		return string(s[signatureHeader:end])
	}
	return string(s[end:])
}

// ports returns the keys of protocol . port of a direction.
func (s signature) ports(d policy.Direction) (out []Element) {
	for rest := s.part(d); len(rest) >= portKeySize; rest = rest[portKeySize:] {
		out = append(out, Element{Key: rest[:portKeySize]})
	}
	return out
}

// elements is how many elements a peer takes outside a group.
func (s signature) elements() (n int) {
	for _, d := range directions {
		n += (len(s.part(d)) + portKeySize - 1) / portKeySize
	}
	return n
}

// peerGroup is the peers that have one signature.
type peerGroup struct {
	signature
	// name is that of the set of addresses. It is derived from the signature, so a set never changes its meaning.
	name string
}

func newPeerGroup(s signature) peerGroup {
	sum := sha256.Sum256([]byte(s))
	return peerGroup{s, fmt.Sprintf("%s%c_%x", groupPrefix, s[0], sum[:8])}
}

func (g peerGroup) portsSet(d policy.Direction) string { return g.name + "_" + d.String() }

func sortGroups(groups []peerGroup) []peerGroup {
	slices.SortFunc(groups, func(a, b peerGroup) int { return strings.Compare(a.name, b.name) })
	return slices.Compact(groups)
}

// signer computes the signatures of the peers of a workload. It is not safe for concurrent use.
type signer struct {
	allowed [2]policy.List // by direction
	cursors [2]policy.Cursor
	denied  [2]named
	buf     packing
}

func newSigner(sides []judgedSide) *signer {
	s := &signer{}
	for i, side := range sides {
		s.allowed[i], s.cursors[i], s.denied[i] = side.allowed.list, side.allowed.list.Cursor(), newNamed(side.allowed.but)
	}
	return s
}

// of returns the signature of a peer, which is valid until the next call.
func (s *signer) of(a netip.Addr) []byte {
	s.buf.buf = append(s.buf.buf[:0], make([]byte, signatureHeader)...)
	s.appendPart(0, a)
	egressLen := len(s.buf.buf) - signatureHeader
	s.appendPart(1, a)
	return sealSignature(s.buf.buf, a.Is6(), egressLen)
}

func (s *signer) appendPart(i int, a netip.Addr) {
	entries := s.cursors[i].At(a)
	if slices.ContainsFunc(entries, func(e policy.Entry) bool { return e.Form() == policy.FormPeer }) {
		s.buf.buf = append(s.buf.buf, everyPort...)
		return
	}
	var last right
	for _, e := range entries {
		if r := (right{a, e.Protocol, e.Port}); e.Form() == policy.FormPort && r != last && !s.denied[i].names(r) {
			s.buf.proto(uint8(e.Protocol))
			s.buf.port(e.Port)
			last = r
		}
	}
}

// eachPeer calls do once with every address of a family that has a signature.
func (s *signer) eachPeer(v6 bool, do func(netip.Addr)) {
	for i, list := range s.allowed {
		var last netip.Addr
		for e := range list.Of(v6, policy.FormPort, policy.FormPeer) {
			if a := e.Peer.Addr(); a != last && (i == 0 || !slices.ContainsFunc(s.cursors[0].At(a), policy.Entry.Exact)) {
				do(a)
			}
			last = e.Peer.Addr()
		}
	}
}

// census counts the peers of each signature that a group would shorten. It is nil if there are too few entries for
// any group, and never modified once it is complete.
type census map[signature]int

func takeCensus(sides []judgedSide) census {
	if sides[0].allowed.list.Len()+sides[1].allowed.list.Len() < 2*minGroupSize {
		return nil
	}
	c, s := census{}, newSigner(sides)
	for _, f := range families {
		s.eachPeer(f.v6, func(a netip.Addr) { c.count(signature(s.of(a)), 1) })
	}
	return c
}

func (c census) count(s signature, by int) {
	if s.elements() < 2 {
		return
	}
	if c[s] += by; c[s] == 0 {
		delete(c, s)
	}
}

// next returns the census of other sides. Its cost follows the number of peers that differ.
func (c census) next(was, is []judgedSide) census {
	if c == nil {
		return takeCensus(is)
	}
	out, before, now := maps.Clone(c), newSigner(was), newSigner(is)
	for _, a := range changedPeers(was, is) {
		out.count(signature(before.of(a)), -1)
		out.count(signature(now.of(a)), 1)
	}
	return out
}

// changedPeers lists the addresses whose signature may differ, sorted.
func changedPeers(was, is []judgedSide) (out []netip.Addr) {
	for i := range was {
		d := newDifference(was[i].allowed, is[i].allowed)
		for _, e := range slices.Concat(d.list, d.overlapped(was[i].allowed, is[i].allowed)) {
			if e.Exact() {
				out = append(out, e.Peer.Addr())
			}
		}
	}
	slices.SortFunc(out, netip.Addr.Compare)
	return slices.Compact(out)
}

// groups returns the groups that save the most elements, sorted by name.
func (c census) groups() (out []peerGroup) {
	var large [2][]signature // by family
	for s, n := range c {
		if n >= minGroupSize && s.v6() {
			large[1] = append(large[1], s)
		} else if n >= minGroupSize {
			large[0] = append(large[0], s)
		}
	}
	saves := func(s signature) int { return c[s] * (s.elements() - 1) }
	for _, list := range large {
		slices.SortFunc(list, func(a, b signature) int { return cmp.Or(saves(b)-saves(a), cmp.Compare(a, b)) })
		for _, s := range list[:min(len(list), maxGroups)] {
			out = append(out, newPeerGroup(s))
		}
	}
	return sortGroups(out)
}
