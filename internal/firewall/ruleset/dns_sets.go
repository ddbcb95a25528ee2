package ruleset

import (
	"net/netip"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// What a side allows by DNS name is in sets of its own, of the same four kinds as what it allows by
// address. They are made where a side names names, filled by firewall.Namespace.Learn as answers come, and
// looked up as wide rights are. Their elements end by themselves.

// NamesSuffix begins the suffixes of those sets: egress4_names and so on.
const NamesSuffix = "_names"

// NamesSet4 is a set that every table has which has sets of names.
const NamesSet4 = "egress4" + NamesSuffix

// NameSpare is how much longer than needed an element is written for. While the daemon runs it takes
// elements out itself, on time; the spare is for when it does not: connections go on for that long.
const NameSpare = 10 * time.Minute

// NameForever is the timeout of elements that must not expire. Before Linux 6.12, all elements of these sets need one.
const NameForever = 10 * 365 * 24 * time.Hour

// namesSize bounds a set of names in the kernel, whatever the daemon thinks.
const namesSize = 65535

// AllowsNames says that the egress side is judged and allows something by name.
func AllowsNames(spec Spec) bool {
	return Isolates(spec, policy.Egress) && len(spec.Sides.Egress.Names) > 0
}

// nameSets gives the sets of a family, empty.
func (s Family) nameSets() []*nft.Set {
	n := policy.Egress.String() + s.Digit() + NamesSuffix
	set := func(name string, k nft.Key, interval bool, comment string) *nft.Set {
		return &nft.Set{Name: name, Key: k, Interval: interval, Size: namesSize, Timeout: NameSpare, Comment: comment}
	}
	return []*nft.Set{
		set(n, s.FlowKey(), false, "learned from DNS answers"),
		set(n+"_any", nft.Key{s.AddrPart()}, false, "every protocol and port"),
		set(n+"_nets", s.FlowKey(), true, ""),
		set(n+"_icmp", s.icmpKey(), true, ""),
	}
}

// wideNames is the part of wide that names give.
func (s Family) wideNames(at PairAt, undenied []nft.Clause) [][]nft.Clause {
	n := policy.Egress.String() + s.Digit() + NamesSuffix
	return [][]nft.Clause{
		append([]nft.Clause{s.pair(at).In(n)}, undenied...),
		append([]nft.Clause{s.Key(at.peer).In(n + "_any")}, undenied...),
		append([]nft.Clause{s.pair(at).In(n + "_nets")}, undenied...),
	}
}

// wideNamesICMP is wideNames for ICMP.
func (s Family) wideNamesICMP(spec Spec, fromPeer bool) [][]nft.Clause {
	n := policy.Egress.String() + s.Digit() + NamesSuffix
	undenied := s.undeniedICMP(spec, policy.Egress, fromPeer)
	return [][]nft.Clause{
		append([]nft.Clause{s.Key(s.Addr(fromPeer)).In(n + "_any")}, undenied...),
		append([]nft.Clause{s.Key(s.Addr(fromPeer), ProtocolField(), Port(false, "th")).In(n + "_nets")}, undenied...),
	}
}

// NameElements are what one address needs in the sets of its family, by the set's name.
func NameElements(a netip.Addr, entries []policy.Entry) map[string][]nft.Element {
	s := Family{V6: a.Is6()}
	w, n := &Entries{List: policy.ListOf(entries...)}, policy.Egress.String()+s.Digit()+NamesSuffix
	out := map[string][]nft.Element{}
	for suffix, forms := range map[string][]policy.Form{"": holdsPorts, "_any": holdsPeers, "_nets": holdsBlocks, "_icmp": holdsTypes} {
		if list := s.from(w, forms).Elements(); len(list) > 0 {
			out[n+suffix] = list
		}
	}
	return out
}

// resolverSet gives the set of the workload's resolvers of a family, by which answers are known.
// Loopback is left out: whatever runs in the namespace can answer there.
func (s Family) resolverSet(spec Spec) *nft.Set {
	var p KeyBuilder
	for _, a := range spec.Resolvers {
		if a = a.Unmap().WithZone(""); a.Is6() == s.V6 && !a.IsLoopback() {
			p.Addr(a)
			p.Done()
		}
	}
	return &nft.Set{Name: "resolvers" + s.Digit(), Key: nft.Key{s.AddrPart()}, Members: slices.Clip(p.Keys(false))}
}
