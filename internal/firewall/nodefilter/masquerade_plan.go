package nodefilter

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// planStep is one transaction of a masqueradePlan. Only stepApply changes verdicts. The other steps move elements
// between the shared sets of a class and its per-member sets. An element is added to its new set one transaction before
// it is deleted from the old one, because a packet may look up one set before a commit and the other after it.
type planStep int

const (
	stepCopy    planStep = iota // create new classes, and copy elements that are about to be unshared
	stepUnshare                 // move the shared elements that a new member lacks to the per-member sets
	stepApply                   // apply the workload's own change, split into ruleset.Phases
	stepShare                   // move elements to the shared sets if all remaining members have them
	stepCleanUp                 // delete redundant copies and empty classes
	planSteps                   // the number of steps
)

// masqueradePlan is the changes to the masquerade table for one update of a workload.
type masqueradePlan struct {
	table *nft.Table
	addrs []string // the workload's addresses before and after the update
	steps [planSteps][]nft.Change
}

func (p *masqueradePlan) add(step planStep, c nft.Change) {
	c.Table = p.table
	p.steps[step] = append(p.steps[step], c)
}

// elements adds elements to a set or deletes them.
func (p *masqueradePlan) elements(step planStep, op nft.Op, set *nft.Set, list ...nft.Element) {
	if len(list) == 0 {
		return
	}
	planned := p.steps[step]
	if i := slices.IndexFunc(planned, func(c nft.Change) bool { return c.Op == op && c.Set == set }); i >= 0 {
		planned[i].Elements = append(planned[i].Elements, list...)
		return
	}
	p.add(step, nft.Change{Op: op, Name: set.Name, Set: set, Elements: slices.Clip(list)})
}

// replace plans the deletion and addition of elements that change the verdicts of a set.
func (p *masqueradePlan) replace(set *nft.Set, del, add []nft.Element) {
	p.elements(stepApply, nft.DeleteElements, set, del...)
	p.elements(stepApply, nft.AddElements, set, add...)
}

func (p *masqueradePlan) isEmpty() bool {
	return !slices.ContainsFunc(p.steps[:], func(changes []nft.Change) bool { return len(changes) > 0 })
}

func (p *masqueradePlan) createChains(step planStep, chains []*nft.Chain) {
	for _, c := range chains {
		p.add(step, nft.Change{Op: nft.AddChain, Name: c.Name, Chain: c})
		p.add(step, nft.Change{Op: nft.AddRules, Name: c.Name, Chain: c})
	}
}

func (p *masqueradePlan) deleteChains(step planStep, chains []*nft.Chain) {
	for _, c := range chains {
		p.add(step, nft.Change{Op: nft.FlushChain, Name: c.Name, Chain: c})
		p.add(step, nft.Change{Op: nft.DeleteChain, Name: c.Name, Chain: c})
	}
}

// sorted sorts the changes of a step into the order in which the kernel accepts them, and returns them.
func (p *masqueradePlan) sorted(step planStep) []nft.Change {
	slices.SortStableFunc(p.steps[step], func(a, b nft.Change) int { return int(a.Op) - int(b.Op) })
	return p.steps[step]
}

// transactionsOf returns the transactions for consecutive plans. Adjacent stepApply steps are merged into the same
// transactions if they affect different addresses.
func transactionsOf(plans []*masqueradePlan) (out [][]nft.Change) {
	var merged ruleset.Phases
	addrs := map[string]bool{} // the workload addresses that the merged phases affect
	flush := func() {
		for _, phase := range [][]nft.Change{joinElements(merged.More), merged.Rules, joinElements(merged.Less)} {
			first, rest := ruleset.AdditionsFirst(phase)
			out = append(out, first, rest)
		}
		merged = ruleset.Phases{}
		clear(addrs)
	}
	for _, p := range plans {
		for step := range planSteps {
			changes := p.sorted(step)
			if len(changes) == 0 {
				continue
			}
			if step != stepApply {
				flush()
				out = append(out, changes)
				continue
			}
			if slices.ContainsFunc(p.addrs, func(a string) bool { return addrs[a] }) {
				flush()
			}
			own := ruleset.PhasesOf(changes, restricts)
			merged.More = append(merged.More, own.More...)
			merged.Rules = append(merged.Rules, own.Rules...)
			merged.Less = append(merged.Less, own.Less...)
			for _, a := range p.addrs {
				addrs[a] = true
			}
		}
	}
	flush()
	return slices.DeleteFunc(out, func(changes []nft.Change) bool { return len(changes) == 0 })
}

// joinElements joins the changes of a phase that add elements to the same hash set, or delete them, because the kernel
// looks up the set again for each message. Changes of interval sets depend on their order and stay separate. It reuses the
// memory of changes.
func joinElements(changes []nft.Change) []nft.Change {
	out := changes[:0]
	for _, c := range changes {
		i := -1
		if len(c.Elements) > 0 && !c.Set.Interval {
			i = slices.IndexFunc(out, func(o nft.Change) bool { return o.Op == c.Op && o.Set == c.Set })
		}
		if i >= 0 {
			out[i].Elements = append(out[i].Elements, c.Elements...)
		} else {
			c.Elements = slices.Clip(c.Elements)
			out = append(out, c)
		}
	}
	return out
}
