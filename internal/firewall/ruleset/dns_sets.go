package ruleset

import (
	"net/netip"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Permissions by DNS name have sets of their own, of the same four kinds as permissions by address. They exist only if
// the egress side has names, and are looked up like non-exact permissions. firewall.Namespace.Learn fills them as responses
// arrive, with elements that expire.

// NamesSuffix is part of the name of every set that holds addresses learned from DNS responses, as in egress4_names.
const NamesSuffix = "_names"

// NamesSet4 is the name of the IPv4 set for exact keys. A table has DNS name sets only if it has this one.
const NamesSet4 = "egress4" + NamesSuffix

// NameSpare is added to the timeout of each learned address. While the daemon runs, it removes expired addresses
// itself. While it is down, they stay allowed for this much longer.
const NameSpare = 10 * time.Minute

// NameForever is the timeout of elements that must not expire. Before Linux 6.12, all elements of these sets need one.
const NameForever = 10 * 365 * 24 * time.Hour

// namesSize limits the size of each DNS name set in the kernel, independently of the daemon's limits.
const namesSize = 65535

// AllowsNames reports whether egress is isolated and has permissions by DNS name.
func AllowsNames(spec Spec) bool {
	return Isolates(spec, policy.Egress) && len(spec.Sides.Egress.Names) > 0
}

// nameSet returns the name of a family's DNS name set for exact keys, which is the prefix of the other three.
func (s Family) nameSet() string { return policy.Egress.String() + s.Digit() + NamesSuffix }

// nameSets returns the empty DNS name sets of a family.
func (s Family) nameSets() []*nft.Set {
	sets := s.entrySets(s.nameSet(), nil)
	for _, set := range sets {
		set.Source = nil
		set.Size = namesSize
		set.Timeout = NameSpare
	}
	sets[0].Comment = "learned from DNS answers"
	return sets
}

// nonExactNames returns the rules that [Family.nonExact] adds for permissions by DNS name.
func (s Family) nonExactNames(at PairAt, notDenied []nft.Clause) [][]nft.Clause {
	n := s.nameSet()
	return [][]nft.Clause{
		append([]nft.Clause{s.pair(at).In(n)}, notDenied...),
		append([]nft.Clause{s.Key(at.peer).In(n + "_any")}, notDenied...),
		append([]nft.Clause{s.pair(at).In(n + "_nets")}, notDenied...),
	}
}

// nonExactNamesICMP is like nonExactNames, for ICMP messages.
func (s Family) nonExactNamesICMP(spec Spec, fromPeer bool) [][]nft.Clause {
	n := s.nameSet()
	notDenied := s.notDeniedICMP(spec, policy.Egress, fromPeer)
	return [][]nft.Clause{
		append([]nft.Clause{s.Key(s.Addr(fromPeer)).In(n + "_any")}, notDenied...),
		append([]nft.Clause{s.Key(s.Addr(fromPeer), ProtocolField(), DstPort("th")).In(n + "_nets")}, notDenied...),
	}
}

// NameElements returns the elements for one address, by the name of their set.
func NameElements(a netip.Addr, entries []policy.Entry) map[string][]nft.Element {
	s := Family{V6: a.Is6()}
	out := map[string][]nft.Element{}
	for _, set := range s.entrySets(s.nameSet(), &Entries{List: policy.ListOf(entries...)}) {
		if list := set.Elements(); len(list) > 0 {
			out[set.Name] = list
		}
	}
	return out
}
