package reach

import (
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/portset"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// table finds the protocols and ports that one side allows for an address.
type table struct {
	open  bool // not isolated: everything is allowed unless denied
	allow lookup
	deny  lookup
}

// lookup finds the entries for an address, with one search for each prefix length.
type lookup struct {
	spans map[netip.Prefix][]portset.Span
	bits  [2][]int // the prefix lengths in use, by family
}

func newTable(s policy.Side) *table {
	return &table{open: !s.Isolated, allow: newLookup(s.Entries), deny: newLookup(s.Denied)}
}

func newLookup(entries policy.List) lookup {
	l := lookup{spans: make(map[netip.Prefix][]portset.Span, entries.Len())}
	for e := range entries.All() {
		l.spans[e.Peer] = append(l.spans[e.Peer], spanOf(e))
		f := family(e.Peer.Addr())
		if !slices.Contains(l.bits[f], e.Peer.Bits()) {
			l.bits[f] = append(l.bits[f], e.Peer.Bits())
		}
	}
	return l
}

func family(a netip.Addr) int {
	if a.Is4() {
		return 0
	}
	return 1
}

func (l *lookup) at(a netip.Addr) portset.Set {
	var out []portset.Span
	for _, b := range l.bits[family(a)] {
		if p, err := a.Prefix(b); err == nil {
			out = append(out, l.spans[p]...)
		}
	}
	return portset.Union(out)
}

// at returns the region that the side allows for a peer's address.
func (t *table) at(a netip.Addr) portset.Set {
	out := portset.All
	if !t.open {
		out = t.allow.at(a)
	}
	if len(t.deny.spans) > 0 {
		out = out.Without(t.deny.at(a))
	}
	if a.Is4() {
		return out.Without(portset.ICMP6)
	}
	return out.Without(portset.ICMP4)
}

// same reports whether two sides allow and deny the same traffic, ignoring rule names.
func same(a, b policy.Side) bool {
	// x is a copy in both functions, so overwriting its rule only excludes the rule from the comparison.
	sameEntry := func(x, y policy.Entry) bool {
		x.Rule = y.Rule
		return x == y
	}
	sameName := func(x, y policy.NameEntry) bool {
		x.Rule = y.Rule
		return x == y
	}
	return a.Isolated == b.Isolated &&
		slices.EqualFunc(a.Entries.Slice(), b.Entries.Slice(), sameEntry) &&
		slices.EqualFunc(a.Denied.Slice(), b.Denied.Slice(), sameEntry) &&
		slices.EqualFunc(a.Names, b.Names, sameName)
}

// spanOf returns the span of an entry.
func spanOf(e policy.Entry) portset.Span {
	switch {
	case e.EndProtocol != 0:
		return portset.Span{Low: portset.At(e.Protocol, 0), High: portset.At(e.EndProtocol, 65535)}
	case e.Protocol == identity.AnyProtocol:
		return portset.All[0]
	}
	return portset.Span{Low: portset.At(e.Protocol, e.Port), High: portset.At(e.Protocol, e.EndPort)}
}
