package ruleset

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// Phases are the transactions of a change, in an order that loses no packet that is allowed before and after.
//
// The kernel switches rules and exact keys at one moment, but a packet that is traversing the old rules already sees
// the new keys, and an interval set changes slightly later than everything else (pipapo swaps its copy at the end of
// the commit). A permission must therefore exist before rules rely on it, and be deleted only when none does. The
// elements of a set that restricts traffic are added and deleted in the opposite order.
type Phases struct {
	More  []nft.Change // changes that only allow more, including interval sets that both gain and lose elements
	Rules []nft.Change // chains, rules, verdict maps, and whole tables
	Less  []nft.Change // changes that only allow less
}

// PhasesOf orders changes. restricts reports whether the elements of a set take permissions away.
func PhasesOf(changes []nft.Change, restricts func(set string) bool) (p Phases) {
	has := func(t *nft.Table, set string, ops ...nft.Op) bool {
		return slices.ContainsFunc(changes, func(c nft.Change) bool {
			return slices.Contains(ops, c.Op) && c.Table.SameAs(t) && (set == "" || c.Name == set)
		})
	}
	for _, c := range changes {
		// New intervals may overlap the old ones, so both changes need one transaction.
		mixed := c.Op == nft.DeleteElements && c.Set.Interval && has(c.Table, c.Name, nft.AddElements)
		switch {
		case has(c.Table, "", nft.DeleteTable, nft.CreateTable), c.Set != nil && c.Set.Verdicts:
			p.Rules = append(p.Rules, c)
		case restricts(c.Name) && (c.Op == nft.AddElements || mixed):
			p.Less = append(p.Less, c)
		case restricts(c.Name) && c.Op == nft.DeleteElements:
			p.More = append(p.More, c)
		case c.Op == nft.AddCounter || c.Op == nft.AddSet || c.Op == nft.AddElements || mixed,
			c.Chain != nil && c.Chain.Records && c.Op != nft.DeleteChain:
			p.More = append(p.More, c)
		case c.Op == nft.DeleteElements || c.Op == nft.DeleteSet || c.Op == nft.DeleteCounter:
			p.Less = append(p.Less, c)
		default:
			p.Rules = append(p.Rules, c)
		}
	}
	return p
}

// InPhases orders the changes to a workload's own table and those to its guards separately.
func InPhases(changes []nft.Change) (rules, guards Phases) {
	var inside, outside []nft.Change
	for _, c := range changes {
		if IsGuardTable(c.Table) {
			outside = append(outside, c)
		} else {
			inside = append(inside, c)
		}
	}
	return PhasesOf(inside, IsDenySet), PhasesOf(outside, IsDenySet)
}

// Loosens reports whether a guard stops filtering frames by policy. Such a guard must be updated before the rules in
// the namespace.
func Loosens(have, want *Ruleset) bool {
	for _, t := range have.Tables {
		if w := FindTable(want, t); t.Chain("raw") != nil && (w == nil || w.Chain("raw") == nil) {
			return true
		}
	}
	return false
}
