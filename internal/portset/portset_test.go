package portset

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/testseed"
)

func TestNamesIncludeLastProtocol(t *testing.T) {
	got := Set{{At(254, 0), last}}.names()
	if want := []string{"protocol 254", "protocol 255"}; !slices.Equal(got, want) {
		t.Errorf("names are %q, want %q", got, want)
	}
}

// TestOperations compares the set operations on sets with the membership of single points.
func TestOperations(t *testing.T) {
	d := rand.New(rand.NewPCG(testseed.Get(t), 0))
	random := func() Set {
		var spans []Span
		for range d.IntN(6) {
			low := Point(d.IntN(40))
			spans = append(spans, Span{low, low + Point(d.IntN(8))})
		}
		return Union(spans)
	}
	for range 2000 {
		a, b := random(), random()
		and, without := a.And(b), a.Without(b)
		for x := Point(0); x < 60; x++ {
			if and.Contains(x) != (a.Contains(x) && b.Contains(x)) || without.Contains(x) != (a.Contains(x) && !b.Contains(x)) {
				t.Fatalf("a %v b %v at %d: and %v without %v", a, b, x, and, without)
			}
		}
	}
}
