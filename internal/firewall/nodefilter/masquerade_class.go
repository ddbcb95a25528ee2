package nodefilter

import (
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// maxClassDifference limits the entries by which a workload may differ from a member of the class that it joins.
const maxClassDifference = 512

// sharedPrefix is inserted after the prefix of a class in the names of its shared sets.
const sharedPrefix = "shared_"

// clientClass is a group of workloads that allow nearly the same clients. Elements common to all members are stored
// once, in the shared sets. The remaining elements are stored per member in the own sets, so members can be updated one
// at a time.
type clientClass struct {
	groups   []ruleset.PeerGroup // peer groups of the first member
	patterns []*nft.Set          // the clientSets for them
	// capacity is the number of client entries at which a member outgrows the class. It then moves to a new class,
	// whose peer groups fit its current clients.
	capacity int

	shared, own []*nft.Set   // in the order of masqueradedClients.sets
	permissions []*nft.Set   // permission sets of the peer groups
	chains      []*nft.Chain // indexed by address family
	members     []*masqueradedWorkload
	// partial maps each element that is not shared to the members that have it.
	partial map[clientElement][]*masqueradedWorkload
}

// clientElement is a set element together with the index of its set in masqueradedClients.sets.
type clientElement struct {
	set int
	nft.Element
}

// newClientClass returns an empty class whose peer groups and capacity are derived from like.
func newClientClass(serial int, like *masqueradedClients) *clientClass {
	prefix := fmt.Sprintf("class%d_", serial)
	c := &clientClass{
		groups:   ruleset.TakeCensus(like.sides()).Groups(),
		capacity: 2 * like.size(),
		partial:  map[clientElement][]*masqueradedWorkload{},
	}
	c.patterns = clientSets(c.groups)
	c.own = ownSets(prefix, c.patterns)
	for _, s := range c.patterns {
		c.shared = append(c.shared, &nft.Set{Name: prefix + sharedPrefix + s.Name, Key: s.Key, Interval: s.Interval})
	}
	for _, g := range prefixed(prefix, c.groups) {
		c.permissions = append(c.permissions, g.PermissionSets()...)
	}
	for _, s := range ruleset.Families {
		c.chains = append(c.chains, clientChain(s, prefix, c.groups))
	}
	return c
}

// prefixed returns groups whose sets have a prefix.
func prefixed(prefix string, groups []ruleset.PeerGroup) (out []ruleset.PeerGroup) {
	for _, g := range groups {
		out = append(out, ruleset.PeerGroup{Signature: g.Signature, Name: prefix + g.Name})
	}
	return out
}

func (c *clientClass) sets() []*nft.Set { return slices.Concat(c.shared, c.own, c.permissions) }

// create plans the sets, shared elements and chains of a class that has members.
func (c *clientClass) create(p *masqueradePlan) {
	for _, s := range c.sets() {
		p.add(stepCopy, nft.Change{Op: nft.AddSet, Name: s.Name, Set: s})
		p.elements(stepCopy, nft.AddElements, s, s.Members...)
	}
	w := c.members[0] // the shared elements are those of any member, minus its own
	for i, own := range c.ownElements(w) {
		shared, _ := nft.DiffElements(ruleset.ElementsFor(c.patterns[i], w.clients.grouped), own)
		p.elements(stepCopy, nft.AddElements, c.shared[i], shared...)
	}
	p.createChains(stepCopy, c.chains)
}

func (c *clientClass) remove(p *masqueradePlan) {
	p.deleteChains(stepCleanUp, c.chains)
	for _, s := range c.sets() {
		p.add(stepCleanUp, nft.Change{Op: nft.DeleteSet, Name: s.Name, Set: s})
	}
}

// ownElements returns the sorted elements of a member that are not shared, by set.
func (c *clientClass) ownElements(w *masqueradedWorkload) [][]nft.Element {
	out := make([][]nft.Element, len(c.shared))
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

// join adds a workload to the class. The caller must plan the addition of its unshared elements.
func (c *clientClass) join(p *masqueradePlan, w *masqueradedWorkload) {
	model := c.latestOther(w)
	c.members = append(c.members, w)
	if model == nil {
		c.create(p)
		return
	}
	// w starts as a copy of model, and then its differences are applied.
	for e, have := range c.partial {
		if slices.Contains(have, model) {
			c.partial[e] = append(have, w)
		}
	}
	removed := func(e clientElement) { c.removeElement(p, stepUnshare, w, e) }
	added := func(e clientElement) { c.partial[e] = append(c.partial[e], w) }
	eachDifference(model.clients, w.clients, removed, added)
}

// leave removes a workload from the class. The caller must plan the deletion of its unshared elements.
func (c *clientClass) leave(p *masqueradePlan, w *masqueradedWorkload) {
	c.members = withoutWorkload(c.members, w)
	if len(c.members) == 0 {
		c.remove(p)
		return
	}
	for e := range c.partial {
		c.removePartial(w, e)
		if len(c.partial[e]) == len(c.members) { // only w lacked it
			c.share(p, stepShare, e)
		}
	}
}

// update plans the change of a member whose addresses stay the same.
func (c *clientClass) update(p *masqueradePlan, w *masqueradedWorkload, next *masqueradedClients) {
	c.members = append(withoutWorkload(c.members, w), w) // the most recently updated member is last
	removed := func(e clientElement) {
		if c.partial[e] != nil {
			c.planOwn(p, w, stepApply, nft.DeleteElements, e)
		}
		c.removeElement(p, stepApply, w, e)
	}
	added := func(e clientElement) {
		if len(c.partial[e]) == len(c.members)-1 { // all other members have it
			c.share(p, stepApply, e)
			return
		}
		c.partial[e] = append(c.partial[e], w)
		c.planOwn(p, w, stepApply, nft.AddElements, e)
	}
	eachDifference(w.clients, next, removed, added)
}

// removeElement records that a member lacks an element. If the element was shared, the other members get copies.
func (c *clientClass) removeElement(p *masqueradePlan, step planStep, w *masqueradedWorkload, e clientElement) {
	if c.partial[e] == nil {
		p.elements(step, nft.DeleteElements, c.shared[e.set], e.Element)
		c.partial[e] = slices.Clone(c.members)
		for _, o := range c.members {
			if o != w {
				c.planOwn(p, o, stepCopy, nft.AddElements, e)
			}
		}
	}
	c.removePartial(w, e)
}

// share moves an element that all members have from their own sets to the shared set.
func (c *clientClass) share(p *masqueradePlan, step planStep, e clientElement) {
	p.elements(step, nft.AddElements, c.shared[e.set], e.Element)
	for _, o := range c.partial[e] {
		c.planOwn(p, o, stepCleanUp, nft.DeleteElements, e)
	}
	delete(c.partial, e)
}

// planOwn adds an element to a member's own elements, or deletes it.
func (c *clientClass) planOwn(p *masqueradePlan, w *masqueradedWorkload, step planStep, op nft.Op, e clientElement) {
	p.elements(step, op, c.own[e.set], w.clients.rekeyed(e.set, e.Element)...)
}

func (c *clientClass) removePartial(w *masqueradedWorkload, e clientElement) {
	c.partial[e] = withoutWorkload(c.partial[e], w)
	if len(c.partial[e]) == 0 {
		delete(c.partial, e)
	}
}

// withoutWorkload removes w from list in place.
func withoutWorkload(list []*masqueradedWorkload, w *masqueradedWorkload) []*masqueradedWorkload {
	return slices.DeleteFunc(list, func(o *masqueradedWorkload) bool { return o == w })
}

// eachDifference compares the sets of two workloads. It calls removed for each element that is only in the first, and
// added for each that is only in the second.
func eachDifference(from, to *masqueradedClients, removed, added func(clientElement)) {
	memo := map[any]any{}
	for i, s := range from.sets {
		del, add := ruleset.ChangesFor(s, from.grouped, to.grouped, memo)
		for _, e := range del {
			removed(clientElement{i, e})
		}
		for _, e := range add {
			added(clientElement{i, e})
		}
	}
}
