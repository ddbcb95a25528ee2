package identity

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
)

// TestUnionOfRandomLists compares Union with its definition, for random lists of both families.
func TestUnionOfRandomLists(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	random := func() netip.Prefix {
		high, low := byte(r.IntN(256)), byte(r.IntN(4))
		if r.IntN(3) == 0 {
			return netip.PrefixFrom(netip.AddrFrom16([16]byte{high, low}), 4+r.IntN(125)).Masked()
		}
		return netip.PrefixFrom(netip.AddrFrom4([4]byte{high, low, 0, low}), 4+r.IntN(29)).Masked()
	}
	for range 300 {
		var list []netip.Prefix
		for range r.IntN(60) {
			list = append(list, random())
		}
		want := slices.DeleteFunc(slices.Clone(list), func(p netip.Prefix) bool {
			return slices.ContainsFunc(list, func(o netip.Prefix) bool { return o.Bits() < p.Bits() && o.Overlaps(p) })
		})
		slices.SortFunc(want, ComparePrefixes)
		want = slices.Compact(want)
		if got := Union(list); !slices.Equal(got, want) {
			t.Fatalf("%v:\ngot  %v\nwant %v", list, got, want)
		}
	}
}
