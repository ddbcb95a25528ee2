package firewall

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// masqueradeLayout decides which sets of the masquerade table have the clients of each workload. Workloads with many
// clients are in classes, so the size of the table follows the number of policies and not that of workloads.
type masqueradeLayout struct {
	table     *Table
	workloads map[string]*masqueradedWorkload
	classes   []*clientClass                  // oldest first
	inClass   map[string]*masqueradedWorkload // by address; the keys of classMap
	serial    int                             // of the latest class
}

type masqueradedWorkload struct {
	clients *masqueradedClients
	class   *clientClass // may be nil
}

func newMasqueradeLayout(table *Table) *masqueradeLayout {
	return &masqueradeLayout{table: table, workloads: map[string]*masqueradedWorkload{}, inClass: map[string]*masqueradedWorkload{}}
}

// put records the clients of a workload, and returns the changes to the table.
func (l *masqueradeLayout) put(id string, next *masqueradedClients) *masqueradePlan {
	w, p := l.workloads[id], &masqueradePlan{table: l.table}
	if w == nil {
		w = &masqueradedWorkload{clients: noMasqueradedClients()}
	}
	if l.workloads[id] = w; next == noMasqueradedClients() {
		delete(l.workloads, id)
	}
	for i, s := range next.properties {
		del, add := nft.DiffElements(w.clients.properties[i].Members, s.Members)
		p.own(stepApply, DeleteElements, s, del)
		p.own(stepApply, AddElements, s, add)
	}
	switch class := l.classFor(w, next); {
	case class == nil && w.class == nil:
		memo := map[any]any{}
		for i, s := range next.sets {
			del, add := w.clients.changes(next, i, memo)
			p.own(stepApply, DeleteElements, s, del)
			p.own(stepApply, AddElements, s, add)
		}
	case class == w.class:
		class.update(p, w, next)
	default:
		l.move(p, w, next, class)
	}
	w.clients = next
	return p
}

// classFor returns the oldest class that suits a workload, a new one, or nil if the workload needs none. It returns
// the current class only if the addresses stay the same.
func (l *masqueradeLayout) classFor(w *masqueradedWorkload, next *masqueradedClients) *clientClass {
	if next.size() < minGroupSize {
		return nil
	}
	for _, a := range slices.Concat(next.addrs[:]...) {
		if o := l.inClass[a]; o != nil && o != w { // an address has one class, even while two workloads claim it
			return nil
		}
	}
	for _, c := range l.classes {
		if c == w.class {
			if next.sameAddrs(w.clients) && next.resembles(w.clients) {
				return c
			}
		} else if next.resembles(c.latestOther(w).clients) {
			return c
		}
	}
	l.serial++
	l.classes = append(l.classes, newClientClass(l.serial))
	return l.classes[len(l.classes)-1]
}

// move takes a workload from its class to another. Either may be nil.
func (l *masqueradeLayout) move(p *masqueradePlan, w *masqueradedWorkload, next *masqueradedClients, class *clientClass) {
	previous, before := w.clients, w.ownElements()
	if w.class != nil {
		l.dispatch(p, DeleteElements, w)
		w.class.leave(p, w)
	}
	if w.clients, w.class = next, class; class != nil {
		class.join(p, w)
		l.dispatch(p, AddElements, w)
	}
	l.classes = slices.DeleteFunc(l.classes, func(c *clientClass) bool { return len(c.members) == 0 })
	memo := map[any]any{}
	for i, after := range w.ownElements() {
		del, add := nft.DiffElements(before[i], after)
		lost, gained := del, add // of a workload that starts or ends
		if len(del)+len(add) > 0 && previous != noMasqueradedClients() && next != noMasqueradedClients() {
			lost, gained = previous.changes(next, i, memo)
		}
		planMove(p, DeleteElements, stepCleanUp, next.sets[i], del, lost)
		planMove(p, AddElements, stepCopy, next.sets[i], add, gained)
	}
}

// planMove plans an operation on a workload's own elements. Those in changed alter its verdicts. The others only move
// to a class or from one, in the given step.
func planMove(p *masqueradePlan, op Op, step planStep, set *Set, list, changed []Element) {
	moved, _ := nft.DiffElements(list, changed)
	altered, _ := nft.DiffElements(list, moved)
	p.own(step, op, set, moved)
	p.own(stepApply, op, set, altered)
}

// dispatch adds the addresses of a member to classMap, or deletes them.
func (l *masqueradeLayout) dispatch(p *masqueradePlan, op Op, w *masqueradedWorkload) {
	for i, s := range families {
		set := l.table.Set(classMap + s.digit())
		for _, a := range w.clients.addrs[i] {
			p.add(stepApply, Change{Op: op, Name: set.Name, Set: set, Chain: w.class.chains[i], Elements: []Element{{Key: a}}})
			if l.inClass[a] = w; op == DeleteElements {
				delete(l.inClass, a)
			}
		}
	}
}

// contents returns the changes that fill an empty table.
func (l *masqueradeLayout) contents() []Change {
	p := &masqueradePlan{table: l.table}
	for _, c := range l.classes {
		c.create(p)
	}
	for _, w := range l.workloads {
		for _, s := range w.clients.properties {
			p.own(stepApply, AddElements, s, s.Members)
		}
		for i, list := range w.ownElements() {
			p.own(stepApply, AddElements, w.clients.sets[i], list)
		}
		if w.class != nil {
			l.dispatch(p, AddElements, w)
		}
	}
	return slices.Concat(transactionsOf([]*masqueradePlan{p})...)
}

// ownElements returns the workload's elements in the sets for all workloads, by set.
func (w *masqueradedWorkload) ownElements() [][]Element {
	if w.class == nil {
		out := make([][]Element, len(w.clients.sets))
		for i := range out {
			out[i] = w.clients.all(i)
		}
		return out
	}
	out := w.class.ownElements(w)
	for i, list := range out {
		out[i] = w.clients.rekeyed(i, list...)
	}
	return out
}

// planElement adds an element to the workload's own elements, or deletes it.
func (w *masqueradedWorkload) planElement(p *masqueradePlan, step planStep, op Op, e clientElement) {
	p.own(step, op, w.clients.sets[e.set], w.clients.rekeyed(e.set, e.Element))
}
