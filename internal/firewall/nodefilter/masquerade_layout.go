package nodefilter

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// masqueradeLayout decides which sets of the masquerade table store the clients of each workload. Workloads with many
// similar clients are grouped into classes that share sets, so the table grows with the number of policies instead of
// the number of workloads.
type masqueradeLayout struct {
	table *nft.Table
	// The sets of the table, in the same order as in masqueradedClients. The sets in own are for workloads without a
	// class.
	properties, own []*nft.Set

	workloads map[string]*masqueradedWorkload
	classes   []*clientClass // oldest first
	rejecting int            // number of workloads that reject denied clients
	serial    int            // the number of the latest class
}

type masqueradedWorkload struct {
	clients *masqueradedClients
	class   *clientClass // may be nil
}

func newMasqueradeLayout(table *nft.Table) *masqueradeLayout {
	l := &masqueradeLayout{table: table, workloads: map[string]*masqueradedWorkload{}}
	for _, family := range ruleset.Families {
		for _, name := range propertySets {
			l.properties = append(l.properties, table.Set(name+family.Digit()))
		}
	}
	for _, s := range ungroupedSets() {
		l.own = append(l.own, table.Set(s.Name))
	}
	return l
}

// put records the clients of a workload, and returns the changes to the table. A workload without addresses is
// removed. No two workloads may have the same address.
func (l *masqueradeLayout) put(id string, next *masqueradedClients) *masqueradePlan {
	w := l.workloads[id]
	p := &masqueradePlan{table: l.table}
	if w == nil {
		w = &masqueradedWorkload{clients: noMasqueradedClients()}
	}
	if len(next.addrs[0])+len(next.addrs[1]) > 0 {
		l.workloads[id] = w
	} else {
		delete(l.workloads, id)
	}
	p.addrs = slices.Concat(w.clients.addrs[0], w.clients.addrs[1], next.addrs[0], next.addrs[1])
	l.countRejecting(p, w.clients.rejects, next.rejects)
	for i, s := range l.properties {
		del, add := nft.DiffElements(w.clients.properties[i], next.properties[i])
		p.replace(s, del, add)
	}
	class := l.classFor(w, next)
	next = next.withSets(class)
	switch {
	case class != w.class:
		l.move(p, w, next, class)
	case class != nil:
		class.update(p, w, next)
	default:
		memo := map[any]any{}
		for i, s := range l.own {
			del, add := w.clients.changes(next, i, memo)
			p.replace(s, del, add)
		}
	}
	w.clients = next
	return p
}

// countRejecting counts the workloads that reject, and creates or deletes the rejectChains accordingly. The chains
// exist only while needed, because every forwarded packet traverses their hook.
func (l *masqueradeLayout) countRejecting(p *masqueradePlan, before, after bool) {
	switch {
	case after && !before:
		l.rejecting++
		if l.rejecting == 1 {
			p.createChains(stepCopy, rejectChains())
		}
	case before && !after:
		l.rejecting--
		if l.rejecting == 0 {
			p.deleteChains(stepCleanUp, rejectChains())
		}
	}
}

// hooks returns the changes that activate a filled table.
func (l *masqueradeLayout) hooks() []nft.Change {
	p := &masqueradePlan{table: l.table}
	p.createChains(stepCopy, postroutingChains())
	if l.rejecting > 0 {
		p.createChains(stepCopy, rejectChains())
	}
	return p.sorted(stepCopy)
}

// classFor returns the oldest class that suits a workload, or nil if the workload needs none. If no class suits it, it
// adds a new one. It returns the current class only if the addresses stay the same.
func (l *masqueradeLayout) classFor(w *masqueradedWorkload, next *masqueradedClients) *clientClass {
	if next.size() < ruleset.MinGroupSize {
		return nil
	}
	for _, c := range l.classes {
		switch {
		case next.size() >= c.capacity:
			continue // the workload is too large for this class
		case c == w.class && next.sameAddrs(w.clients) && next.resembles(w.clients):
			return c
		case c != w.class && next.resembles(c.latestOther(w).clients):
			return c
		}
	}
	l.serial++
	l.classes = append(l.classes, newClientClass(l.serial, next))
	return l.classes[len(l.classes)-1]
}

// move moves a workload from its current class to another. Either may be nil. Its packets use the new sets as soon as
// classMap changes.
func (l *masqueradeLayout) move(p *masqueradePlan, w *masqueradedWorkload, next *masqueradedClients, class *clientClass) {
	l.planOwn(p, w, stepCleanUp, nft.DeleteElements)
	if w.class != nil {
		l.dispatch(p, nft.DeleteElements, w)
		w.class.leave(p, w)
	}
	w.clients = next
	w.class = class
	if class != nil {
		class.join(p, w)
		l.dispatch(p, nft.AddElements, w)
	}
	l.planOwn(p, w, stepCopy, nft.AddElements)
	l.classes = slices.DeleteFunc(l.classes, func(c *clientClass) bool { return len(c.members) == 0 })
}

// dispatch adds the addresses of a member to classMap, or deletes them.
func (l *masqueradeLayout) dispatch(p *masqueradePlan, op nft.Op, w *masqueradedWorkload) {
	for i, s := range ruleset.Families {
		set := l.table.Set(classMap + s.Digit())
		for _, a := range w.clients.addrs[i] {
			p.add(stepApply, nft.Change{Op: op, Name: set.Name, Set: set, Chain: w.class.chains[i], Elements: []nft.Element{{Key: a}}})
		}
	}
}

// contents returns the changes that fill an empty table.
func (l *masqueradeLayout) contents() []nft.Change {
	p := &masqueradePlan{table: l.table}
	for _, c := range l.classes {
		c.create(p)
	}
	for _, w := range l.workloads {
		for i, elements := range w.clients.properties {
			p.elements(stepApply, nft.AddElements, l.properties[i], elements...)
		}
		l.planOwn(p, w, stepApply, nft.AddElements)
		if w.class != nil {
			l.dispatch(p, nft.AddElements, w)
		}
	}
	return slices.Concat(transactionsOf([]*masqueradePlan{p})...)
}

// planOwn adds all elements of a workload that are not shared, or deletes them.
func (l *masqueradeLayout) planOwn(p *masqueradePlan, w *masqueradedWorkload, step planStep, op nft.Op) {
	if w.class == nil {
		for i, s := range l.own {
			p.elements(step, op, s, w.clients.all(i)...)
		}
		return
	}
	for i, list := range w.class.ownElements(w) {
		p.elements(step, op, w.class.own[i], w.clients.rekeyed(i, list...)...)
	}
}
