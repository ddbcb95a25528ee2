package ruleset

import (
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Denials have their own sets, of the same four kinds as permissions. A deny set exists only if it has elements. Exact
// permissions need no lookup in the deny sets, because denied entries are omitted when the sets are generated. A non-exact
// permission (a whole address, a CIDR block or an open side) applies only if the packet is in no deny set. A packet
// whose ports cannot be read, such as a truncated first fragment, fails that test, so it matches no non-exact permission if
// any ports are denied.

// denies is a bit mask of the kinds of denials that one side has in one family. The bits are in the order of the sets
// of [Family.entrySets].
type denies uint8

const (
	DeniesPort  denies = 1 << iota // address . protocol . port
	DeniesPeer                     // address, with every protocol and port
	DeniesNets                     // blocks and ranges
	DeniesTypes                    // ICMP
)

// Suffixes of deny sets, as in egress4_deny.
const (
	DenySuffix     = "_deny"
	denyPeerSuffix = DenySuffix + "_any"
	denyNetsSuffix = DenySuffix + "_nets"
	denyTypeSuffix = DenySuffix + "_icmp"
)

// IsDenySet reports whether a set has denials.
func IsDenySet(name string) bool { return strings.Contains(name, DenySuffix) }

// denies returns the kinds of denials of a direction and family, or zero if the direction is not filtered.
func (spec Spec) denies(d policy.Direction, v6 bool) denies {
	if !Filters(spec, d) {
		return 0
	}
	denied := spec.side(d).Denied
	if denied.Len() == 0 {
		return 0
	}
	var out denies
	for form, kind := range deniesByForm {
		if denied.Has(v6, form) > 0 {
			out |= kind
		}
	}
	return out
}

var deniesByForm = map[policy.Form]denies{
	policy.FormPort:  DeniesPort,
	policy.FormPeer:  DeniesPeer,
	policy.FormBlock: DeniesNets,
	policy.FormRange: DeniesNets,
	policy.FormTypes: DeniesTypes,
}

// DenySets returns the deny sets of a direction for the given kinds.
func (s Family) DenySets(d policy.Direction, has denies, w *Entries) (out []*nft.Set) {
	for i, set := range s.entrySets(d.String()+s.Digit()+DenySuffix, w) {
		if has&(1<<i) != 0 {
			out = append(out, set)
		}
	}
	return out
}

// PairAt locates the peer, the protocol and the server's port in a packet.
type PairAt struct{ peer, Protocol, Port Field }

// pairAt returns the fields of a packet that the peer sends or receives. fromServer selects packets from the server to
// the client. See [Port] for proto.
func (s Family) pairAt(fromPeer, fromServer bool, proto string) PairAt {
	return PairAt{s.Addr(fromPeer), ProtocolField(), Port(fromServer, proto)}
}

// The next four methods name the cases of [Family.pairAt] from the workload's point of view. The workload is the client
// in sentRequest and receivedResponse, and the server in receivedRequest and sentResponse.
func (s Family) sentRequest(proto string) PairAt {
	return PairAt{s.DstAddr(), ProtocolField(), DstPort(proto)}
}
func (s Family) receivedRequest(proto string) PairAt {
	return PairAt{s.SrcAddr(), ProtocolField(), DstPort(proto)}
}
func (s Family) sentResponse(proto string) PairAt {
	return PairAt{s.DstAddr(), ProtocolField(), SrcPort(proto)}
}
func (s Family) receivedResponse(proto string) PairAt {
	return PairAt{s.SrcAddr(), ProtocolField(), SrcPort(proto)}
}

func (s Family) pair(at PairAt) Lookup { return s.Key(at.peer, at.Protocol, at.Port) }

// notDenied returns the clauses that match a packet unless the direction denies it.
func (s Family) notDenied(spec Spec, d policy.Direction, at PairAt) []nft.Clause {
	has := spec.denies(d, s.V6)
	n := d.String() + s.Digit()
	pair := s.pair(at)
	var out []nft.Clause
	if has&DeniesPort != 0 {
		out = append(out, pair.NotIn(n+DenySuffix))
	}
	if has&DeniesPeer != 0 {
		out = append(out, s.Key(at.peer).NotIn(n+denyPeerSuffix))
	}
	if has&DeniesNets != 0 {
		out = append(out, pair.NotIn(n+denyNetsSuffix))
	}
	return out
}

// notDeniedICMP is like notDenied, for ICMP messages.
func (s Family) notDeniedICMP(spec Spec, d policy.Direction, fromPeer bool) []nft.Clause {
	has := spec.denies(d, s.V6)
	n := d.String() + s.Digit()
	var out []nft.Clause
	if has&DeniesNets != 0 {
		out = append(out, s.Key(s.Addr(fromPeer), ProtocolField(), DstPort("th")).NotIn(n+denyNetsSuffix))
	}
	if has&DeniesPeer != 0 {
		out = append(out, s.Key(s.Addr(fromPeer)).NotIn(n+denyPeerSuffix))
	}
	// This comes last, because nft prints ports differently once the protocol is known to be ICMP.
	if has&DeniesTypes != 0 {
		out = append(out, L4(s.ICMP(), ""), s.Key(s.Addr(fromPeer), s.TypeField()).NotIn(n+denyTypeSuffix))
	}
	return out
}

// nonExact returns the rules, each as a list of clauses, that match the non-exact permissions of a direction: whole
// addresses, CIDR blocks, ranges, DNS names, or an open side.
func (s Family) nonExact(spec Spec, d policy.Direction, at PairAt) [][]nft.Clause {
	notDenied := s.notDenied(spec, d, at)
	if !Isolates(spec, d) {
		return [][]nft.Clause{notDenied}
	}
	out := slices.Concat(s.anyPort(spec, d, at.peer, notDenied), s.ranges(spec, d, at, notDenied), s.inlineRules(spec, d, at))
	if d == policy.Egress && AllowsNames(spec) {
		out = append(s.nonExactNames(at, notDenied), out...)
	}
	return out
}

// nonExactICMP is like nonExact, for ICMP messages. Permissions for specific types are in typesICMP.
func (s Family) nonExactICMP(spec Spec, d policy.Direction, fromPeer bool) [][]nft.Clause {
	notDenied := s.notDeniedICMP(spec, d, fromPeer)
	if !Isolates(spec, d) {
		return [][]nft.Clause{notDenied}
	}
	at := s.pairAt(fromPeer, false, "th")
	out := slices.Concat(s.anyPort(spec, d, at.peer, notDenied), s.ranges(spec, d, at, notDenied), s.inlineICMPRules(spec, d, at, notDenied))
	if d == policy.Egress && AllowsNames(spec) {
		out = append(s.nonExactNamesICMP(spec, fromPeer), out...)
	}
	return out
}

// typesICMP returns the rules that match the permissions of a direction for specific ICMP types.
func (s Family) typesICMP(spec Spec, d policy.Direction, fromPeer bool) [][]nft.Clause {
	if !Isolates(spec, d) {
		return nil
	}
	n := d.String() + s.Digit()
	typ := s.Key(s.Addr(fromPeer), s.TypeField())
	given := slices.Clip(append(s.notDeniedICMP(spec, d, fromPeer), L4(s.ICMP(), "")))
	out := s.groupRules(spec, d, policy.FormTypes, PairAt{s.Addr(fromPeer), ProtocolField(), s.TypeField()}, given, nil)
	out = append(out, append(given, typ.In(n+"_icmp")))
	if d == policy.Egress && AllowsNames(spec) {
		out = append(out, append(given, typ.In(n+NamesSuffix+"_icmp")))
	}
	return out
}

// addFunc adds a rule to a chain, like [nft.Chain.Add].
type addFunc = func(comment string, clauses ...nft.Clause)

// addEach adds each of the rules, with end as its last clause.
func addEach(rules [][]nft.Clause, end nft.Clause, add addFunc) {
	for _, r := range rules {
		add("", append(slices.Clip(r), end)...)
	}
}

// commented returns an addFunc that gives every rule the same comment.
func commented(comment string, add addFunc) addFunc {
	return func(_ string, cl ...nft.Clause) { add(comment, cl...) }
}
