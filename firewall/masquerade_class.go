package firewall

import (
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// maxClassDifference limits the entries by which a workload may differ from a member of the class that it joins.
const maxClassDifference = 512

// clientClass is workloads with nearly the same clients. Its sets have the elements that all members have, once. Each
// member has its other elements in the sets for all workloads, so members can be updated one at a time.
type clientClass struct {
	sets    []*Set   // in the order of masqueradedClients.sets
	chains  []*Chain // by family
	members []*masqueradedWorkload
	// partial has the elements that only some members have, with those members.
	partial map[clientElement][]*masqueradedWorkload
}

// clientElement is an element of the set with an index in masqueradedClients.sets.
type clientElement struct {
	set int
	Element
}

// newClientClass returns a class without members.
func newClientClass(serial int) *clientClass {
	prefix := fmt.Sprintf("class%d_", serial)
	c := &clientClass{partial: map[clientElement][]*masqueradedWorkload{}}
	for _, s := range noMasqueradedClients().sets {
		c.sets = append(c.sets, &Set{Name: prefix + s.Name, Key: s.Key, Interval: s.Interval})
	}
	for _, s := range families {
		c.chains = append(c.chains, s.clientChain(prefix))
	}
	return c
}

// create plans the sets, elements and chains of a class that has members.
func (c *clientClass) create(p *masqueradePlan) {
	w := c.members[0]
	own := c.ownElements(w)
	for i, s := range c.sets {
		p.add(stepCopy, Change{Op: AddSet, Name: s.Name, Set: s})
		shared, _ := nft.DiffElements(w.clients.sets[i].Elements(), own[i])
		p.elements(stepCopy, AddElements, s, shared...)
	}
	for _, chain := range c.chains {
		p.add(stepCopy, Change{Op: AddChain, Name: chain.Name, Chain: chain})
		p.add(stepCopy, Change{Op: AddRules, Name: chain.Name, Chain: chain})
	}
}

func (c *clientClass) remove(p *masqueradePlan) {
	for _, chain := range c.chains {
		p.add(stepCleanUp, Change{Op: FlushChain, Name: chain.Name, Chain: chain})
		p.add(stepCleanUp, Change{Op: DeleteChain, Name: chain.Name, Chain: chain})
	}
	for _, s := range c.sets {
		p.add(stepCleanUp, Change{Op: DeleteSet, Name: s.Name, Set: s})
	}
}

// ownElements returns the sorted elements of a member that are not in the sets of the class, by set.
func (c *clientClass) ownElements(w *masqueradedWorkload) [][]Element {
	out := make([][]Element, len(c.sets))
	for e, have := range c.partial {
		if slices.Contains(have, w) {
			out[e.set] = append(out[e.set], e.Element)
		}
	}
	for _, list := range out {
		nft.SortElements(list)
	}
	return out
}

// latestOther returns the most recently updated member other than w, or nil.
func (c *clientClass) latestOther(w *masqueradedWorkload) *masqueradedWorkload {
	for _, o := range slices.Backward(c.members) {
		if o != w {
			return o
		}
	}
	return nil
}

// join adds a member. The caller plans the member's own elements.
func (c *clientClass) join(p *masqueradePlan, w *masqueradedWorkload) {
	model := c.latestOther(w)
	c.members = append(c.members, w)
	if model == nil {
		c.create(p)
		return
	}
	for e, have := range c.partial {
		if slices.Contains(have, model) {
			c.partial[e] = append(have, w)
		}
	}
	eachDifference(model.clients, w.clients, func(e clientElement) { c.withdraw(p, stepUnshare, w, e) },
		func(e clientElement) { c.partial[e] = append(c.partial[e], w) })
}

// leave removes a member. The caller plans the deletion of the member's own elements.
func (c *clientClass) leave(p *masqueradePlan, w *masqueradedWorkload) {
	if c.members = withoutWorkload(c.members, w); len(c.members) == 0 {
		c.remove(p)
		return
	}
	for e := range c.partial {
		if c.removePartial(w, e); len(c.partial[e]) == len(c.members) {
			c.share(p, stepShare, e)
		}
	}
}

// update plans the change of a member whose addresses stay the same.
func (c *clientClass) update(p *masqueradePlan, w *masqueradedWorkload, next *masqueradedClients) {
	c.members = append(withoutWorkload(c.members, w), w)
	eachDifference(w.clients, next, func(e clientElement) {
		if c.partial[e] != nil {
			w.planElement(p, stepApply, DeleteElements, e)
		}
		c.withdraw(p, stepApply, w, e)
	}, func(e clientElement) {
		if len(c.partial[e]) == len(c.members)-1 {
			c.share(p, stepApply, e)
			return
		}
		c.partial[e] = append(c.partial[e], w)
		w.planElement(p, stepApply, AddElements, e)
	})
}

// withdraw records that a member lacks an element. If the class has the element, the other members get copies.
func (c *clientClass) withdraw(p *masqueradePlan, step planStep, w *masqueradedWorkload, e clientElement) {
	if c.partial[e] == nil {
		p.elements(step, DeleteElements, c.sets[e.set], e.Element)
		c.partial[e] = slices.Clone(c.members)
		for _, o := range c.members {
			if o != w {
				o.planElement(p, stepCopy, AddElements, e)
			}
		}
	}
	c.removePartial(w, e)
}

// share replaces the members' copies of an element by one element of the class.
func (c *clientClass) share(p *masqueradePlan, step planStep, e clientElement) {
	p.elements(step, AddElements, c.sets[e.set], e.Element)
	for _, o := range c.partial[e] {
		o.planElement(p, stepCleanUp, DeleteElements, e)
	}
	delete(c.partial, e)
}

func (c *clientClass) removePartial(w *masqueradedWorkload, e clientElement) {
	if c.partial[e] = withoutWorkload(c.partial[e], w); len(c.partial[e]) == 0 {
		delete(c.partial, e)
	}
}

func withoutWorkload(list []*masqueradedWorkload, w *masqueradedWorkload) []*masqueradedWorkload {
	return slices.DeleteFunc(list, func(o *masqueradedWorkload) bool { return o == w })
}

// eachDifference calls removed for the elements that only from has, and added for those that only to has.
func eachDifference(from, to *masqueradedClients, removed, added func(clientElement)) {
	memo := map[any]any{}
	for i, s := range from.sets {
		del, add := s.Source.Changes(to.sets[i].Source, memo)
		for _, e := range del {
			removed(clientElement{i, e})
		}
		for _, e := range add {
			added(clientElement{i, e})
		}
	}
}
