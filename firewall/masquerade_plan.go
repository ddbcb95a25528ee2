package firewall

import "slices"

// planStep is one transaction of a masqueradePlan. Only stepApply changes verdicts. The others move elements between
// the shared sets of a class and its members' own. An element is added to its new set one transaction before it leaves
// the old one, because a packet may look up the two sets on different sides of a commit.
type planStep int

const (
	stepCopy    planStep = iota // new classes, and copies of elements that are about to leave a class
	stepUnshare                 // elements leave a class that gets a member without them
	stepApply                   // the workload's own change
	stepShare                   // elements enter a class that lost the only member without them
	stepCleanUp                 // redundant copies and empty classes are deleted
	planSteps
)

// masqueradePlan is the changes to the masquerade table for one update of a workload.
type masqueradePlan struct {
	table *Table
	steps [planSteps][]Change
}

func (p *masqueradePlan) add(step planStep, c Change) {
	c.Table = p.table
	p.steps[step] = append(p.steps[step], c)
}

// elements adds elements to a set or deletes them.
func (p *masqueradePlan) elements(step planStep, op Op, set *Set, list ...Element) {
	if len(list) == 0 {
		return
	}
	if i := slices.IndexFunc(p.steps[step], func(c Change) bool { return c.Op == op && c.Set == set }); i >= 0 {
		p.steps[step][i].Elements = append(p.steps[step][i].Elements, list...)
		return
	}
	p.add(step, Change{Op: op, Name: set.Name, Set: set, Elements: slices.Clip(list)})
}

// replace plans a change of verdicts in one set.
func (p *masqueradePlan) replace(set *Set, del, add []Element) {
	p.elements(stepApply, DeleteElements, set, del...)
	p.elements(stepApply, AddElements, set, add...)
}

func (p *masqueradePlan) isEmpty() bool {
	return !slices.ContainsFunc(p.steps[:], func(changes []Change) bool { return len(changes) > 0 })
}

// transactionsOf returns the transactions of consecutive plans. Adjacent changes of verdicts share one.
func transactionsOf(plans []*masqueradePlan) (out [][]Change) {
	last := planSteps
	for _, p := range plans {
		for step := range planSteps {
			changes := p.steps[step]
			if len(changes) == 0 {
				continue
			}
			slices.SortStableFunc(changes, func(a, b Change) int { return int(a.Op) - int(b.Op) })
			if step != stepApply || last != stepApply {
				out = append(out, nil)
			}
			out[len(out)-1], last = append(out[len(out)-1], changes...), step
		}
	}
	return out
}
