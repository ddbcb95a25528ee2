package dnsmatch_test

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/dnsmatch"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/dnstest"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/testseed"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// poolAccepts reads a segment as the kernel does for the list that begins at start.
func poolAccepts(a *dnsmatch.Automaton, start dnsmatch.State, data []byte) bool {
	s := dnsmatch.Stream(0)
	for _, c := range data {
		if s = next(a, s, c); s == dnsmatch.Name {
			s = start
		}
	}
	return s&dnsmatch.Accepting != 0
}

// While lists come and go, each accepts its own names and no others. The reader has only the changes that the pool reports.
func TestPoolKeepsListsApart(t *testing.T) {
	r := rand.New(rand.NewPCG(testseed.Get(t), 0))
	randomName := func(labels ...string) string {
		parts := make([]string, 1+r.IntN(3))
		for i := range parts {
			parts[i] = labels[r.IntN(len(labels))]
		}
		return strings.Join(parts, ".")
	}

	pool := dnsmatch.NewPool()
	loaded := pool.All()
	var lists [4][]string
	var starts [4]dnsmatch.State
	for range 100 {
		i := r.IntN(len(lists))
		lists[i] = nil
		for range r.IntN(5) {
			lists[i] = append(lists[i], randomName("a", "a", "b", "ab", "ba", "*", "a*", "?"))
		}
		var added *dnsmatch.Automaton
		starts[i], added = pool.Add(listOf(t, lists[i]))
		maps.Copy(loaded.Edges, added.Edges)
		maps.Copy(loaded.Otherwise, added.Otherwise)
		removed := pool.Keep(starts[:])
		maps.DeleteFunc(loaded.Edges, func(e dnsmatch.Edge, _ dnsmatch.State) bool { return removed.Edges[e] != 0 })
		maps.DeleteFunc(loaded.Otherwise, func(from, _ dnsmatch.State) bool { return removed.Otherwise[from] != 0 })

		for i, patterns := range lists {
			allows := func(name string) bool {
				return slices.ContainsFunc(patterns, func(p string) bool { return policy.MatchesName(p, name) })
			}
			for range 30 {
				a, b := randomName("a", "b", "ab", "ba"), randomName("a", "b", "ab", "ba")
				for _, names := range [][2]string{{a, a}, {a, b}} {
					segment := dnstest.Framed(dnstest.Query(names[0], false), dnstest.Query(names[1], false))
					want := allows(names[0]) && allows(names[1])
					if got := poolAccepts(loaded, cmp.Or(starts[i], dnsmatch.Name), segment); got != want {
						t.Fatalf("%q with the list %q: got accepted %t, want %t", names, patterns, got, want)
					}
				}
			}
		}
	}

	if all := pool.All(); !maps.Equal(all.Edges, loaded.Edges) || !maps.Equal(all.Otherwise, loaded.Otherwise) {
		t.Errorf("got %d edges in the pool, want the %d that it reported", len(all.Edges), len(loaded.Edges))
	}
	pool.Keep(nil)
	if got, want := len(pool.All().Edges), len(dnsmatch.NewPool().All().Edges); got != want {
		t.Errorf("without lists: got %d edges, want %d", got, want)
	}
}

func TestPoolSharesStates(t *testing.T) {
	pool := dnsmatch.NewPool()
	add := func(name string) int {
		_, added := pool.Add(listOf(t, append(policy.LookupRules{}.Patterns(), name)))
		return len(added.Edges)
	}
	first, again, other := add("api.one.example"), add("api.one.example"), add("api.two.example")
	if again != 0 || other > first/5 {
		t.Errorf("got %d new edges for the same list and %d for another name, want none and a fifth of %d at most", again, other, first)
	}
}

// A state without a default would ignore the bytes for which it has no edge.
func TestEdgesLeadToStatesWithDefaults(t *testing.T) {
	a := dnsmatch.Compile(listOf(t, append(policy.LookupRules{}.Patterns(), "a*b?.example")))
	for e, to := range a.Edges {
		if a.Otherwise[to] == 0 && to != dnsmatch.Denied && to != dnsmatch.Refused {
			t.Fatalf("%v leads to state %#x, want one that is final or has a default", e, to)
		}
	}
}
