package policy

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/testseed"
)

// Comparisons of long lists do not depend on earlier comparisons, or on what callers did with the results.
func TestRepeatedComparisons(t *testing.T) {
	r := rand.New(rand.NewPCG(testseed.Get(t), 1))
	entry := func(i int, port uint16) Entry {
		peer := netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)})
		return Entry{Peer: identity.Single(peer), Protocol: identity.TCP, Port: port, EndPort: port}
	}
	var entries []Entry
	for i := range 2 * maxPartSize {
		entries = append(entries, entry(i, 80))
	}
	versions := []List{ListOf(entries...)}
	for i := range maxDelta {
		e := entry(r.IntN(3*maxPartSize), uint16(81+i))
		versions = append(versions, versions[i].With(e.Peer.Addr(), e))
	}
	onlyIn := func(a, b List) []Entry {
		return slices.DeleteFunc(a.Slice(), func(e Entry) bool { return slices.Contains(b.At(e.Peer.Addr()), e) })
	}
	for range 1000 {
		a := versions[r.IntN(len(versions))]
		b := versions[r.IntN(len(versions))]
		removed, added := a.Diff(b)
		if !slices.Equal(removed, onlyIn(a, b)) || !slices.Equal(added, onlyIn(b, a)) {
			t.Fatalf("removed %v, added %v", removed, added)
		}
		limit := r.IntN(2 * maxDelta)
		if n := len(removed) + len(added); a.DiffersByMore(b, limit) != (n > limit) {
			t.Fatalf("%d entries differ, but DiffersByMore(%d) disagrees", n, limit)
		}
		clear(removed)
		clear(added)
	}
}
