package firewall

import (
	"net/netip"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// What a side allows by DNS name is in sets of its own, of the same four kinds as what it allows by
// address. They are made where a side names names, filled by [Namespace.Learn] as answers come, and
// looked up as wide rights are. Their elements end by themselves.

// namesSuffix begins the suffixes of those sets: egress4_names and so on.
const namesSuffix = "_names"

// namesSet4 is a set that every table has which has sets of names.
const namesSet4 = "egress4" + namesSuffix

// nameSpare is how much longer than needed an element is written for. While the daemon runs it takes
// elements out itself, on time; the spare is for when it does not: connections go on for that long.
const nameSpare = 10 * time.Minute

// nameForever is the timeout of elements that must not expire. Before Linux 6.12, all elements of these sets need one.
const nameForever = 10 * 365 * 24 * time.Hour

// namesSize bounds a set of names in the kernel, whatever the daemon thinks.
const namesSize = 65535

// names says that the egress side is judged and allows something by name.
func (spec Spec) names() bool {
	return spec.isolates(policy.Egress) && len(spec.Sides.Egress.Names) > 0
}

// nameSets gives the sets of a family, empty.
func (s ruleFamily) nameSets() []*Set {
	n := policy.Egress.String() + s.digit() + namesSuffix
	set := func(name string, k Key, interval bool, comment string) *Set {
		return &Set{Name: name, Key: k, Interval: interval, Size: namesSize, Timeout: nameSpare, Comment: comment}
	}
	return []*Set{
		set(n, s.flowKey(), false, "learned from DNS answers"),
		set(n+"_any", Key{s.addrPart()}, false, "every protocol and port"),
		set(n+"_nets", s.flowKey(), true, ""),
		set(n+"_icmp", s.icmpKey(), true, ""),
	}
}

// wideNames is the part of wide that names give.
func (s ruleFamily) wideNames(at pairAt, undenied []nft.Clause) [][]nft.Clause {
	n := policy.Egress.String() + s.digit() + namesSuffix
	return [][]nft.Clause{
		append([]nft.Clause{s.pair(at).in(n)}, undenied...),
		append([]nft.Clause{s.key(at.peer).in(n + "_any")}, undenied...),
		append([]nft.Clause{s.pair(at).in(n + "_nets")}, undenied...),
	}
}

// wideNamesICMP is wideNames for ICMP.
func (s ruleFamily) wideNamesICMP(spec Spec, fromPeer bool) [][]nft.Clause {
	n := policy.Egress.String() + s.digit() + namesSuffix
	undenied := s.undeniedICMP(spec, policy.Egress, fromPeer)
	return [][]nft.Clause{
		append([]nft.Clause{s.key(s.addr(fromPeer)).in(n + "_any")}, undenied...),
		append([]nft.Clause{s.key(s.addr(fromPeer), protocolField(), port(false, "th")).in(n + "_nets")}, undenied...),
	}
}

// nameElements are what one address needs in the sets of its family, by the set's name.
func nameElements(a netip.Addr, entries []policy.Entry) map[string][]Element {
	s := ruleFamily{v6: a.Is6()}
	w, n := &written{list: policy.ListOf(entries...)}, policy.Egress.String()+s.digit()+namesSuffix
	out := map[string][]Element{}
	for suffix, forms := range map[string][]policy.Form{"": holdsPorts, "_any": holdsPeers, "_nets": holdsBlocks, "_icmp": holdsTypes} {
		if list := s.from(w, forms).Elements(); len(list) > 0 {
			out[n+suffix] = list
		}
	}
	return out
}

// resolverSets gives the set of the workload's resolvers of a family, by which answers are known.
// Loopback is left out: whatever runs in the namespace can answer there.
func (s ruleFamily) resolverSet(spec Spec) *Set {
	var p packing
	for _, a := range spec.Resolvers {
		if a = a.Unmap().WithZone(""); a.Is6() == s.v6 && !a.IsLoopback() {
			p.addr(a)
			p.done()
		}
	}
	return &Set{Name: "resolvers" + s.digit(), Key: Key{s.addrPart()}, Members: slices.Clip(p.keys(false))}
}
