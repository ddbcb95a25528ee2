package ruleset_test

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset/rulesettest"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/sample"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestIntervalSetsOnlyIfNeeded(t *testing.T) {
	for _, tt := range []struct {
		name    string
		entries []policy.Entry
		want    []string
	}{
		{"exact peers", sample.Many(4), nil},
		{"a few blocks", sample.Blocks(1), nil},
		{"many blocks", sample.Blocks(ruleset.MaxInlineBlocks + 1), []string{"egress4_nets", "egress6_nets"}},
		{"a peer's range", []policy.Entry{sample.Entry("10.0.0.1", identity.TCP, 80, 9000)}, []string{"egress4_nets"}},
		{"an ICMP type", []policy.Entry{sample.Entry("10.0.0.1", identity.ICMP, 8, 8)}, []string{"egress4_icmp"}},
	} {
		spec := ruleset.Spec{Mode: policy.Enforce, Sides: sample.Egress(tt.entries...), Interfaces: []ruleset.Interface{rulesettest.Interface("host0")}}
		for _, table := range ruleset.Compile(spec).Tables {
			var got []string
			for _, s := range table.Sets {
				if s.Interval {
					got = append(got, s.Name)
				}
			}
			if !slices.Equal(got, tt.want) {
				t.Errorf("%s: table %s has the interval sets %v, want %v", tt.name, table.Name, got, tt.want)
			}
		}
	}
}

// In every step of a change, the tables hold that step's permissions and denials, and everything that a rule uses.
func TestLayoutsAreComplete(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	active := &ruleset.Ruleset{}
	for i := range 120 {
		spec := rulesettest.RandomSpec(rnd, []string{"host0", ""}[i/60])
		spec.Mode = policy.Enforce
		spec.Interfaces[0].Addrs = spec.Interfaces[0].Addrs[:1]
		spec.Redirected = rnd.IntN(4) == 0
		if rnd.IntN(4) == 0 {
			spec.Sides = sample.Rejecting(spec.Sides)
		}
		steps, _ := ruleset.StepsTo(active, ruleset.Next(active, spec))
		for _, step := range steps {
			allSets := ruleset.CompileGrouped(ruleset.Spec{Mode: policy.Enforce, Sides: ruleset.SpecOf(step).Sides})
			for _, d := range ruleset.Directions {
				got := ruleset.ReadSide(step.Tables[0], d, policy.Side{})
				want := ruleset.ReadSide(allSets.Tables[0], d, policy.Side{})
				if !got.Equal(want) {
					t.Fatalf("change %d: %s has %v, want %v", i, d, got, want)
				}
			}
			for _, table := range step.Tables {
				checkReferences(t, table)
			}
			active = step
		}
	}
}

func checkReferences(t *testing.T, table *nft.Table) {
	t.Helper()
	for _, c := range table.Chains {
		if len(c.Rules) == 0 {
			t.Fatalf("table %s: chain %s is empty", table.Name, c.Name)
		}
		for _, r := range c.Rules {
			lacksSet := slices.ContainsFunc(r.Sets, func(name string) bool { return table.Set(name) == nil })
			lacksChain := r.Target != "" && table.Chain(r.Target) == nil
			if lacksSet || lacksChain {
				t.Fatalf("table %s lacks a part of the rule %q", table.Name, r.Text)
			}
		}
	}
}

// The chains that record requests switch together with the additions, so their interval sets must be filled before.
func TestNewIntervalsPrecedeRules(t *testing.T) {
	spec := ruleset.Spec{Mode: policy.Enforce, Sides: sample.Shop(), Interfaces: []ruleset.Interface{rulesettest.Interface("host0")}}
	_, guards := ruleset.InPhases(ruleset.Diff(ruleset.Compile(spec), ruleset.CompileGrouped(spec)))
	first, rest := ruleset.NewIntervalsFirst(guards.More)
	fills := func(c nft.Change) bool { return c.Op == nft.AddElements && c.Name == "ingress4_nets" }
	uses := func(c nft.Change) bool { return c.Op == nft.AddRules && c.Name == "served4" }
	if !slices.ContainsFunc(first, fills) || !slices.ContainsFunc(rest, uses) {
		t.Errorf("got %v and then %v; want the elements of ingress4_nets, and then the rules of served4", first, rest)
	}
}
