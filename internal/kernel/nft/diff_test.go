package nft

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/nftables/expr"
)

// addrs returns the elements 10.0.0.N.
func addrs(last ...byte) (out []Element) {
	for _, n := range last {
		out = append(out, Element{Key: string([]byte{10, 0, 0, n})})
	}
	return out
}

func verdictRule(kind expr.VerdictKind) *Rule {
	return NewRule("", Clause{Exprs: []expr.Any{&expr.Verdict{Kind: kind}}})
}

func exampleTable() *Table {
	return &Table{
		Family: FamilyINet, Name: "t", Counters: []string{"c"},
		Sets: []*Set{
			{Name: "peers", Key: Key{IPv4Addr}, Members: addrs(1, 3)},
			{Name: "seen", Key: Key{IPv4Addr}, Dynamic: true},
		},
		Chains: []*Chain{{Name: "in", Hook: &Hook{Number: HookInput}, Rules: []*Rule{verdictRule(expr.VerdictAccept)}}},
	}
}

func TestDiff(t *testing.T) {
	rebuilt := []string{
		"delete", "create", "add counter c", "add set peers", "add set seen", "set peers: add 2 elements, 10.0.0.1 first",
		"add chain in", "chain in: add 1 rules",
	}
	for name, tt := range map[string]struct {
		edit func(have *Table)
		want []string
	}{
		"equal": {func(*Table) {}, nil},
		"other elements": {func(h *Table) { h.Sets[0].Members = addrs(1, 2) },
			[]string{"set peers: delete 10.0.0.2", "set peers: add 10.0.0.3"}},
		"a last element too many": {func(h *Table) { h.Sets[0].Members = addrs(1, 3, 4) }, []string{"set peers: delete 10.0.0.4"}},
		"elements from packets":   {func(h *Table) { h.Sets[1].Members = addrs(7) }, nil},
		"other rules": {func(h *Table) { h.Chains[0].Rules[0] = verdictRule(expr.VerdictDrop) },
			[]string{"flush set seen", "chain in: remove its rules", "chain in: add 1 rules"}},
		"objects too many": {func(h *Table) {
			h.Counters = append(h.Counters, "old")
			h.Sets = append(h.Sets, &Set{Name: "old"})
			h.Chains = append(h.Chains, &Chain{Name: "old"})
		}, []string{"flush set seen", "chain old: remove its rules", "delete chain old", "delete set old", "delete counter old"}},
		"another type of set":  {func(h *Table) { h.Sets[0].Interval = true }, rebuilt},
		"another chain policy": {func(h *Table) { h.Chains[0].Hook.Drop = true }, rebuilt},
		"a foreign table":      {func(h *Table) { h.Foreign = "it has a map" }, rebuilt},
		"another namespace":    {func(h *Table) { h.Place = AtNode }, rebuilt},
	} {
		have := exampleTable()
		tt.edit(have)
		var got []string
		for _, c := range Diff([]*Table{have}, []*Table{exampleTable()}, FilledAtRuntime) {
			got = append(got, strings.TrimPrefix(c.String(), "table inet t: "))
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s:\n got %q\nwant %q", name, got, tt.want)
		}
	}
}

func TestSplitBulk(t *testing.T) {
	table := exampleTable()
	for name, tt := range map[string]struct {
		interval bool
		deleted  int
		bulk     int
	}{
		"many intervals": {true, minBulkDeletion, 1},
		"few intervals":  {true, minBulkDeletion - 1, 0},
		"a hash set":     {false, minBulkDeletion, 0},
	} {
		set := &Set{Name: "peers", Interval: tt.interval}
		changes := []Change{
			{Op: DeleteElements, Table: table, Name: set.Name, Set: set, Elements: make([]Element, tt.deleted)},
			{Op: AddElements, Table: table, Name: set.Name, Set: set, Elements: addrs(1)},
		}
		rest, bulk := SplitBulk(InWorkload, changes)
		if len(bulk) != tt.bulk || len(rest) != 2-2*tt.bulk {
			t.Errorf("%s: %d bulk changes and %d others", name, len(bulk), len(rest))
		}
	}
}
