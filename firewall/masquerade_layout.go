package firewall

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// masqueradeLayout decides which sets of the masquerade table have the clients of each workload. Workloads with many
// clients are in classes, so the size of the table follows the number of policies and not that of workloads.
type masqueradeLayout struct {
	table *Table
	// The sets of the table in the order of masqueradedClients. own is for workloads without a class.
	properties, own []*Set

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
	l := &masqueradeLayout{table: table, workloads: map[string]*masqueradedWorkload{}, inClass: map[string]*masqueradedWorkload{}}
	for _, s := range noMasqueradedClients().properties {
		l.properties = append(l.properties, table.Set(s.Name))
	}
	for _, s := range noMasqueradedClients().sets {
		l.own = append(l.own, table.Set(s.Name))
	}
	return l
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
	for i, s := range l.properties {
		del, add := nft.DiffElements(w.clients.properties[i].Members, next.properties[i].Members)
		p.replace(s, del, add)
	}
	class := l.classFor(w, next)
	var groups []peerGroup
	if class != nil {
		groups = class.groups
	}
	switch next = next.withSets(groups); {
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
		switch {
		case next.size() >= c.capacity:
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

// move takes a workload from its class to another. Either may be nil. Its packets see the new sets from the moment
// in which classMap changes.
func (l *masqueradeLayout) move(p *masqueradePlan, w *masqueradedWorkload, next *masqueradedClients, class *clientClass) {
	l.planOwn(p, w, stepCleanUp, DeleteElements)
	if w.class != nil {
		l.dispatch(p, DeleteElements, w)
		w.class.leave(p, w)
	}
	if w.clients, w.class = next, class; class != nil {
		class.join(p, w)
		l.dispatch(p, AddElements, w)
	}
	l.planOwn(p, w, stepCopy, AddElements)
	l.classes = slices.DeleteFunc(l.classes, func(c *clientClass) bool { return len(c.members) == 0 })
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
		for i, s := range w.clients.properties {
			p.elements(stepApply, AddElements, l.properties[i], s.Members...)
		}
		l.planOwn(p, w, stepApply, AddElements)
		if w.class != nil {
			l.dispatch(p, AddElements, w)
		}
	}
	return slices.Concat(transactionsOf([]*masqueradePlan{p})...)
}

// planOwn adds all elements of a workload that are not shared, or deletes them.
func (l *masqueradeLayout) planOwn(p *masqueradePlan, w *masqueradedWorkload, step planStep, op Op) {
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
