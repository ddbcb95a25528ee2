//go:build !race

package ruleset_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset/rulesettest"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/sample"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/testseed"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// applyInMemory applies changes to a ruleset in memory, as the kernel would.
func applyInMemory(have *ruleset.Ruleset, changes []nft.Change) *ruleset.Ruleset {
	out := &ruleset.Ruleset{}
	if have != nil {
		for _, t := range have.Tables {
			out.Tables = append(out.Tables, cloneTable(t))
		}
	}
	for _, c := range changes {
		t := ruleset.FindTable(out, c.Table)
		switch c.Op {
		case nft.DeleteTable:
			out.Tables = slices.DeleteFunc(out.Tables, func(x *nft.Table) bool { return x == t })
		case nft.CreateTable:
			out.Tables = append(out.Tables, &nft.Table{Place: c.Table.Place, Family: c.Table.Family, Name: c.Table.Name})
		case nft.AddCounter:
			t.Counters = append(t.Counters, c.Name)
		case nft.DeleteCounter:
			t.Counters = slices.DeleteFunc(t.Counters, func(n string) bool { return n == c.Name })
		case nft.AddSet:
			s := *c.Set
			s.Members, s.Source = nil, nil
			t.Sets = append(t.Sets, &s)
		case nft.DeleteSet:
			t.Sets = slices.DeleteFunc(t.Sets, func(s *nft.Set) bool { return s.Name == c.Name })
		case nft.AddElements:
			s := t.Set(c.Name)
			s.Members = append(s.Members, c.Elements...)
			nft.SortElements(s.Members)
		case nft.DeleteElements:
			s := t.Set(c.Name)
			s.Members = slices.DeleteFunc(s.Members, func(e nft.Element) bool { return slices.Contains(c.Elements, e) })
		case nft.AddChain:
			t.Chains = append(t.Chains, &nft.Chain{Name: c.Name, Hook: c.Chain.Hook})
		case nft.FlushChain:
			t.Chain(c.Name).Rules = nil
		case nft.AddRules:
			t.Chain(c.Name).Rules = append(t.Chain(c.Name).Rules, c.Chain.Rules...)
		case nft.DeleteChain:
			t.Chains = slices.DeleteFunc(t.Chains, func(x *nft.Chain) bool { return x.Name == c.Name })
		}
	}
	for _, t := range out.Tables {
		t.Sort()
	}
	return out
}

func cloneTable(t *nft.Table) *nft.Table {
	c := &nft.Table{Place: t.Place, Family: t.Family, Name: t.Name, Counters: slices.Clone(t.Counters)}
	for _, s := range t.Sets {
		s := *s
		s.Members, s.Source = slices.Clone(s.Elements()), nil
		c.Sets = append(c.Sets, &s)
	}
	for _, ch := range t.Chains {
		c.Chains = append(c.Chains, &nft.Chain{Name: ch.Name, Hook: ch.Hook, Rules: slices.Clone(ch.Rules)})
	}
	return c
}

// TestDiffLeadsToWant checks that applying the diff between two random rulesets to the first gives the second.
func TestDiffLeadsToWant(t *testing.T) {
	rnd := rand.New(rand.NewPCG(3, 4))
	var have *ruleset.Ruleset
	for round := range 300 {
		want := ruleset.Compile(rulesettest.RandomSpec(rnd, []string{"host0", "host1", ""}[rnd.IntN(3)]))
		got := applyInMemory(have, ruleset.Diff(have, want))
		if len(got.Tables) != len(want.Tables) {
			t.Fatalf("round %d: %d tables, want %d", round, len(got.Tables), len(want.Tables))
		}
		for _, w := range want.Tables {
			if g := ruleset.FindTable(got, w); g == nil || g.String() != w.String() {
				t.Fatalf("round %d: table %s (- want, + got):\n%s", round, w.Name, cmp.Diff(w.String(), g.String()))
			}
		}
		if more := ruleset.Diff(want, want); len(more) != 0 {
			t.Fatalf("round %d: %d changes between equals, first %s", round, len(more), more[0])
		}
		have = want
	}
}

// TestIncrementalDiffMatchesCompile checks that applying an incremental diff gives the same ruleset as a full compilation.
func TestIncrementalDiffMatchesCompile(t *testing.T) {
	t.Parallel()
	rnd := rand.New(rand.NewPCG(18, 5))
	spec := ruleset.Spec{Mode: policy.Enforce, Sides: sample.BeforeSteps(), Interfaces: []ruleset.Interface{rulesettest.Interface("host0")}}
	have := ruleset.Compile(spec)
	held := applyInMemory(nil, ruleset.Diff(nil, have))
	for round := range 400 {
		sample.Step(rnd, &spec.Sides)
		want, whole := ruleset.Compile(spec), spec
		whole.Sides = policy.Sides{Egress: sample.Unshared(spec.Sides.Egress), Ingress: sample.Unshared(spec.Sides.Ingress)}
		changes := ruleset.Diff(have, want)
		held = applyInMemory(held, changes)
		fresh := ruleset.Compile(whole)
		if len(ruleset.Diff(held, fresh)) > 0 { // held has plain elements, so this compares all of them
			t.Fatalf("round %d (- want, + got):\n%s", round, cmp.Diff(fresh.String(), held.String()))
		}
		if n := len(ruleset.Diff(have, fresh)); n != len(changes) {
			t.Fatalf("round %d: %d changes, %d from lists that share nothing", round, len(changes), n)
		}
		have = want
	}
}

// TestGroupsFollowChanges moves peers between permissions at random, around the size at which groups form. The
// incremental ruleset must equal a compiled one, and its sets must allow exactly what the sides do.
func TestGroupsFollowChanges(t *testing.T) {
	t.Parallel()
	rnd, peers := rand.New(rand.NewPCG(testseed.Get(t), 29)), sample.Crowd(ruleset.MinGroupSize+3)
	spec := ruleset.Spec{Mode: policy.Enforce, Interfaces: []ruleset.Interface{rulesettest.Interface("host0")}}
	var have, held *ruleset.Ruleset
	var out, in []policy.Entry
	layouts := map[string]bool{}
	for round := range 150 {
		choices := [][]policy.Entry{sample.WebAndDNS, sample.WithHTTPS, sample.AllPorts, sample.PortRanges, sample.WithPing, nil}
		if round%25 == 0 {
			out, in = choices[rnd.IntN(len(choices))], choices[round/25%(len(choices)-1)]
			spec.Sides = sample.Both(sample.Egress(sample.Permit(out, peers...)...), sample.Ingress(sample.Permit(in, peers...)...))
		}
		a, side, usual := peers[rnd.IntN(16)], &spec.Sides.Egress, out
		if rnd.IntN(2) == 0 {
			side, usual = &spec.Sides.Ingress, in
		}
		if rnd.IntN(5) == 0 {
			side.Denied = side.Denied.With(a, sample.Permit(sample.WebAndDNS[:rnd.IntN(2)], a)...)
		} else {
			side.Entries = side.Entries.With(a, sample.Permit(append(choices, usual, usual, usual)[rnd.IntN(len(choices)+3)], a)...)
		}
		next := ruleset.Next(have, spec)
		held, have = applyInMemory(held, ruleset.Diff(have, next)), next
		for _, want := range ruleset.Compile(spec).Tables {
			if got := ruleset.FindTable(held, want).String(); got != want.String() {
				t.Fatalf("round %d: table %s (- compiled, + incremental):\n%s", round, want.Name, cmp.Diff(want.String(), got))
			}
		}
		for _, d := range ruleset.Directions {
			got, want := ruleset.NewSidePermissions(ruleset.ReadSide(held.Tables[0], d, policy.Side{})), ruleset.NewSidePermissions(map[policy.Direction]policy.Side{policy.Egress: spec.Sides.Egress, policy.Ingress: spec.Sides.Ingress}[d])
			for _, a := range peers[:20] {
				for _, r := range []ruleset.Access{{Peer: a, Proto: identity.TCP, Port: 80}, {Peer: a, Proto: identity.TCP, Port: 443}, {Peer: a, Proto: identity.UDP, Port: 53}, {Peer: a, Proto: identity.UDP, Port: 80},
					{Peer: a, Proto: identity.TCP, Port: 90}, {Peer: a, Proto: identity.TCP, Port: 91}, {Peer: a, Proto: ruleset.Family{V6: a.Is6()}.ICMP(), Port: 8}, {Peer: a, Proto: ruleset.Family{V6: a.Is6()}.ICMP(), Port: 128}} {
					if got.Allows(r) != want.Allows(r) {
						t.Fatalf("round %d: %s %v: allowed by the sets: %v", round, d, r, got.Allows(r))
					}
				}
			}
		}
		layouts[fmt.Sprint(ruleset.GroupsIn(next.Tables[0]))] = true
	}
	if len(layouts) < 3 {
		t.Errorf("only %d layouts were tested", len(layouts))
	}
}

func BenchmarkDiffOneOf10000(b *testing.B) {
	have, want := ruleset.Compile(rulesettest.LargeSpec(0)), ruleset.Compile(rulesettest.LargeSpec(1))
	b.ReportAllocs()
	for b.Loop() {
		if len(ruleset.Diff(have, want)) == 0 {
			b.Fatal("no change")
		}
	}
}
