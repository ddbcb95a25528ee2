package ruleset

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// layout lists the sets of permissions that a ruleset omits to save kernel memory, by direction and family. It never
// affects a verdict. The zero value omits nothing, and therefore suits every policy.
type layout [2][2]sideLayout

// sideLayout is the layout of one direction and family.
type sideLayout struct {
	open    bool // the side allows everything, so it has no sets at all
	omitted setKinds
	blocks  inlineBlocks // the contents of the omitted set of blocks; every other omitted set is empty
}

// setKinds is a bit mask of the sets of [Family.entrySets].
type setKinds uint8

const (
	portsSet setKinds = 1 << iota
	peersSet
	blocksSet
	typesSet

	allSets = portsSet | peersSet | blocksSet | typesSet
)

// setSuffixes has the ends of the sets' names, in the order of the bits of setKinds.
var setSuffixes = [...]string{"", "_any", "_nets", "_icmp"}

// newLayout calls of for each direction and family.
func newLayout(of func(policy.Direction, Family) sideLayout) (l layout) {
	for i, d := range Directions {
		for k, s := range Families {
			l[i][k] = of(d, s)
		}
	}
	return l
}

func (l layout) of(d policy.Direction, s Family) sideLayout {
	families := l[slices.Index(Directions[:], d)]
	if s.V6 {
		return families[1]
	}
	return families[0]
}

// smallestLayout returns the layout that [Compile] chooses. A virtual machine keeps all sets, because its table gets
// further rules after its chains are built.
func (spec Spec) smallestLayout() layout {
	if slices.ContainsFunc(spec.Interfaces, func(i Interface) bool { return i.Machine }) {
		return layout{}
	}
	return newLayout(spec.smallestSide)
}

func (spec Spec) smallestSide(d policy.Direction, s Family) (out sideLayout) {
	if !Isolates(spec, d) {
		return sideLayout{open: spec.denies(d, s.V6) == 0}
	}
	entries := spec.side(d).Entries
	omitIfEmpty := func(kind setKinds, form policy.Form) {
		if entries.Has(s.V6, form) == 0 {
			out.omitted |= kind
		}
	}

	if blocks, few := s.fewBlocks(entries); few {
		out = sideLayout{omitted: blocksSet, blocks: blocks}
	}
	omitIfEmpty(typesSet, policy.FormTypes)

	// A family in use keeps its exact sets, or else the rules would change whenever the only peer is replaced. One with
	// denials keeps them too, because the deny sets exist only as long as a rule uses them.
	hasIPv6 := func(i Interface) bool { return slices.ContainsFunc(i.Addrs, netip.Addr.Is6) }
	inUse := !s.V6 || slices.ContainsFunc(spec.Interfaces, hasIPv6)
	if !inUse && spec.denies(d, s.V6) == 0 {
		omitIfEmpty(portsSet, policy.FormPort)
		omitIfEmpty(peersSet, policy.FormPeer)
	}
	return out
}

// commonWith returns l without the omissions that o lacks. In that layout, a side that is filtered in both can change
// from one policy to the other by elements alone.
func (l layout) commonWith(o layout) layout {
	return newLayout(func(d policy.Direction, s Family) sideLayout {
		own, other := l.of(d, s), o.of(d, s)
		if other.open {
			return own
		}
		own.omitted &= other.omitted
		if own.blocks != other.blocks {
			own.omitted &^= blocksSet
			own.blocks = ""
		}
		return own
	})
}

// layoutOf returns the layout of a ruleset, which may have been read from the kernel.
func layoutOf(rs *Ruleset) layout {
	if rs.isCompiled() {
		return rs.spec.layout
	}
	for _, t := range rs.Tables {
		if !IsGuardTable(t) && (hasPermissions(t) || tableDenies(t)) {
			return readLayout(t)
		}
	}
	return readLayout(&nft.Table{})
}

// readLayout returns the layout of the table in a workload's namespace.
func readLayout(t *nft.Table) layout {
	return newLayout(func(d policy.Direction, s Family) (out sideLayout) {
		if !tableIsolates(t, d) {
			denies := func(set *nft.Set) bool { return strings.HasPrefix(set.Name, d.String()+s.Digit()+DenySuffix) }
			return sideLayout{open: !slices.ContainsFunc(t.Sets, denies)}
		}
		for i, suffix := range setSuffixes {
			if t.Set(d.String()+s.Digit()+suffix) == nil {
				out.omitted |= 1 << i
			}
		}
		if out.omitted&blocksSet != 0 {
			out.blocks = s.recordedBlocks(t, d)
		}
		return out
	})
}

// OnlyLayoutDiffers reports whether two rulesets express the same spec with different sets. A change from one to the
// other revokes nothing.
func OnlyLayoutDiffers(a, b *Ruleset) bool {
	return a.isCompiled() &&
		b.isCompiled() &&
		a.spec.layout != b.spec.layout &&
		slices.Equal(a.spec.groups, b.spec.groups) &&
		a.spec.Equal(b.spec)
}
