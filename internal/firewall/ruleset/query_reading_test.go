package ruleset

import (
	"fmt"
	"regexp"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func tableForNames(t *testing.T, names ...string) *nft.Table {
	allowed, err := NewQueryMatcher(append(policy.LookupRules{}.Patterns(), names...))
	if err != nil {
		t.Fatal(err)
	}
	return Spec{Mode: policy.Enforce, Queries: QueryFilter{Allowed: allowed, WideOffsets: true}}.insideQueryTable()
}

// The time to load a map grows with the product of its elements and the rules that use it.
func TestFewRulesUseTheAutomaton(t *testing.T) {
	table := tableForNames(t, "api.example")
	for _, s := range table.Sets {
		users := 0
		for _, c := range table.Chains {
			for _, r := range c.Rules {
				if slices.Contains(r.Sets, s.Name) {
					users++
				}
			}
		}
		if s.Value != 0 && users > 4 {
			t.Errorf("map %s: got %d rules, want at most 4", s.Name, users)
		}
	}
}

// A query that the old rules are reading still needs their step and its maps.
func TestOldListOutlastsTheSwitch(t *testing.T) {
	changes := nft.Diff([]*nft.Table{tableForNames(t, "old.example")}, []*nft.Table{tableForNames(t, "new.example")}, nil)
	phases, _ := InPhases(changes)
	for _, c := range phases.Rules {
		if c.Op == nft.DeleteChain || (c.Op == nft.FlushChain && c.Name != readChain && c.Name != restStepChain) {
			t.Errorf("got %q together with the switch, want it afterward", c)
		}
	}
	if !slices.ContainsFunc(phases.Less, func(c nft.Change) bool { return c.Op == nft.DeleteChain }) {
		t.Errorf("got %q after the switch, want the deletion of the old step", phases.Less)
	}
}

// A kernel that loads the sample must load a real filter.
func TestSampleQueryTableHasTheRulesOfAFilter(t *testing.T) {
	allowed, err := NewQueryMatcher([]string{"api.example"})
	if err != nil {
		t.Fatal(err)
	}
	hash := regexp.MustCompile(`_[0-9a-f]{16}`)
	contents := func(table *nft.Table) (out []string) {
		for _, s := range table.Sets {
			out = append(out, hash.ReplaceAllString(fmt.Sprint(s.Name, s.Key, s.Value, len(s.Members) > 0), ""))
		}
		for _, c := range table.Chains {
			for _, r := range c.Rules {
				out = append(out, hash.ReplaceAllString(c.Name+": "+r.Text, ""))
			}
		}
		return out
	}

	want := contents(Spec{Mode: policy.Enforce, Queries: QueryFilter{Allowed: allowed}}.insideQueryTable())
	if diff := cmp.Diff(want, contents(SampleQueryTable())); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}
