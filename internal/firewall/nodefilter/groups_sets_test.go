package nodefilter

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/testseed"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// The changes between any two versions of a group leave exactly the CIDRs of the later one in its sets.
func TestGroupSetChanges(t *testing.T) {
	r := rand.New(rand.NewPCG(testseed.Get(t), 1))
	model := tableModel{}
	var have *nft.Table
	for range 200 {
		var cidrs []netip.Prefix
		for range r.IntN(24) {
			text := fmt.Sprintf("198.51.100.%d/%d", 8*r.IntN(8), 29+r.IntN(4))
			if r.IntN(3) == 0 {
				text = fmt.Sprintf("2001:db8:%d::/%d", r.IntN(4), 48+80*r.IntN(2))
			}
			cidrs = append(cidrs, netip.MustParsePrefix(text))
		}
		group := &policy.SharedGroup{Name: "feed", CIDRs: identity.Union(cidrs)}
		sets := cidrSets(group)
		want := &nft.Table{Name: GroupTable}
		for _, s := range sets {
			want.Sets = append(want.Sets, s.Set)
		}
		model = model.commit(t, diff(have, want))
		have = want

		var got []netip.Prefix
		for _, s := range sets {
			for e := range model[s.Name] {
				got = append(got, netip.PrefixFrom(firstAddr(s.Set, e), s.bits))
			}
		}
		slices.SortFunc(got, identity.ComparePrefixes)
		if !slices.Equal(got, group.CIDRs) || len(model) != len(sets) {
			t.Fatalf("%d sets have %v, want %d with %v", len(model), got, len(sets), group.CIDRs)
		}
	}
}
