package firewall

import (
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// What a side denies is in sets of its own, of the same four kinds as what it allows. They are made and
// looked up only where they hold something, and never on the way of an exact key: what is denied of
// those is left out when the sets are made. A wide right (an address, a block, an open side) holds only
// where none of them has the packet. The rules ask for absence, so that a packet whose ports cannot be
// read, a first fragment cut short for instance, has no wide right where ports are denied.

// denies says what kinds of things one side and family denies.
type denies uint8

const (
	deniesPort  denies = 1 << iota // address . protocol . port
	deniesPeer                     // address, with every protocol and port
	deniesNets                     // blocks and ranges
	deniesTypes                    // ICMP
)

// Suffixes of the sets of denied things: egress4_deny and so on.
const (
	denySuffix     = "_deny"
	denyPeerSuffix = denySuffix + "_any"
	denyNetsSuffix = denySuffix + "_nets"
	denyTypeSuffix = denySuffix + "_icmp"
)

// denySet says whether a set's elements take rights away.
func denySet(name string) bool { return strings.Contains(name, denySuffix) }

// denies tells it for a direction and family, nothing where the direction is not judged.
func (spec Spec) denies(d policy.Direction, v6 bool) denies {
	if !spec.judges(d) {
		return 0
	}
	var out denies
	l := spec.side(d).Denied
	if l.Len() == 0 {
		return 0
	}
	for form, has := range map[policy.Form]denies{policy.FormPort: deniesPort, policy.FormPeer: deniesPeer,
		policy.FormBlock: deniesNets, policy.FormRange: deniesNets, policy.FormTypes: deniesTypes} {
		if l.Has(v6, form) > 0 {
			out |= has
		}
	}
	return out
}

// denied gives the sets of what a direction denies, those that the kinds name.
func (s ruleFamily) denied(d policy.Direction, has denies, w *written) []*Set {
	n := d.String() + s.digit()
	var out []*Set
	add := func(kind denies, set *Set) {
		if has&kind != 0 {
			out = append(out, set)
		}
	}
	add(deniesPort, &Set{Name: n + denySuffix, Key: s.flowKey(), Source: s.from(w, holdsPorts)})
	add(deniesPeer, &Set{Name: n + denyPeerSuffix, Key: Key{s.addrPart()}, Source: s.from(w, holdsPeers), Comment: "every protocol and port"})
	add(deniesNets, &Set{Name: n + denyNetsSuffix, Key: s.flowKey(), Interval: true, Source: s.from(w, holdsBlocks)})
	add(deniesTypes, &Set{Name: n + denyTypeSuffix, Key: s.icmpKey(), Interval: true, Source: s.from(w, holdsTypes)})
	return out
}

// pairAt says where in a packet its pair stands: the peer, the protocol and the server's port.
type pairAt struct{ peer, protocol, port field }

// pairAt is where packets have it that come from the peer or go to it, and from server to client if they
// are answers; proto is as of port.
func (s ruleFamily) pairAt(fromPeer, answers bool, proto string) pairAt {
	return pairAt{s.addr(fromPeer), protocolField(), port(answers, proto)}
}

func (s ruleFamily) pair(at pairAt) key { return s.key(at.peer, at.protocol, at.port) }

// undenied are clauses that match what a direction denies nothing of.
func (s ruleFamily) undenied(spec Spec, d policy.Direction, at pairAt) []nft.Clause {
	has, n := spec.denies(d, s.v6), d.String()+s.digit()
	pair := s.pair(at)
	var out []nft.Clause
	if has&deniesPort != 0 {
		out = append(out, pair.notIn(n+denySuffix))
	}
	if has&deniesPeer != 0 {
		out = append(out, s.key(at.peer).notIn(n+denyPeerSuffix))
	}
	if has&deniesNets != 0 {
		out = append(out, pair.notIn(n+denyNetsSuffix))
	}
	return out
}

// undeniedICMP is undenied for ICMP.
func (s ruleFamily) undeniedICMP(spec Spec, d policy.Direction, fromPeer bool) []nft.Clause {
	has, n := spec.denies(d, s.v6), d.String()+s.digit()
	var out []nft.Clause
	if has&deniesNets != 0 {
		out = append(out, s.key(s.addr(fromPeer), protocolField(), port(false, "th")).notIn(n+denyNetsSuffix))
	}
	if has&deniesPeer != 0 {
		out = append(out, s.key(s.addr(fromPeer)).notIn(n+denyPeerSuffix))
	}
	// Last: nft has other names for the ports of what is known to be ICMP.
	if has&deniesTypes != 0 {
		out = append(out, l4(s.icmp(), ""), s.key(s.addr(fromPeer), s.typeField()).notIn(n+denyTypeSuffix))
	}
	return out
}

// wide are the rights of a direction that no exact key writes down, each as the clauses of one rule.
func (s ruleFamily) wide(spec Spec, d policy.Direction, at pairAt) [][]nft.Clause {
	undenied := s.undenied(spec, d, at)
	if !spec.isolates(d) {
		return [][]nft.Clause{undenied}
	}
	out := append(s.anyPort(spec, d, at.peer, undenied), s.ranges(spec, d, at, undenied)...)
	if d == policy.Egress && spec.names() {
		out = append(s.wideNames(at, undenied), out...)
	}
	return out
}

// wideICMP is wide for ICMP. What names types is in typesICMP.
func (s ruleFamily) wideICMP(spec Spec, d policy.Direction, fromPeer bool) [][]nft.Clause {
	undenied := s.undeniedICMP(spec, d, fromPeer)
	if !spec.isolates(d) {
		return [][]nft.Clause{undenied}
	}
	out := append(s.anyPort(spec, d, s.addr(fromPeer), undenied), s.ranges(spec, d, s.pairAt(fromPeer, false, "th"), undenied)...)
	if d == policy.Egress && spec.names() {
		out = append(s.wideNamesICMP(spec, fromPeer), out...)
	}
	return out
}

func (s ruleFamily) typesICMP(spec Spec, d policy.Direction, fromPeer bool) [][]nft.Clause {
	if !spec.isolates(d) {
		return nil
	}
	n, typ := d.String()+s.digit(), s.key(s.addr(fromPeer), s.typeField())
	given := slices.Clip(append(s.undeniedICMP(spec, d, fromPeer), l4(s.icmp(), "")))
	out := s.groupRules(spec, d, policy.FormTypes, pairAt{s.addr(fromPeer), protocolField(), s.typeField()}, given, nil)
	out = append(out, append(given, typ.in(n+"_icmp")))
	if d == policy.Egress && spec.names() {
		out = append(out, append(given, typ.in(n+namesSuffix+"_icmp")))
	}
	return out
}

// addEach ends each of the rules with the same clause.
func addEach(rules [][]nft.Clause, end nft.Clause, add func(string, ...nft.Clause)) {
	for _, r := range rules {
		add("", append(slices.Clip(r), end)...)
	}
}

// commented returns add with a fixed comment.
func commented(comment string, add func(string, ...nft.Clause)) func(string, ...nft.Clause) {
	return func(_ string, cl ...nft.Clause) { add(comment, cl...) }
}
