package firewall

import (
	"slices"
	"sync"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// masqueradedClients is what the masquerade table must have for one workload. It is never modified.
type masqueradedClients struct {
	addrs           [2][]string // of the workload, by family, as sorted keys
	allowed, denied policy.List
	// properties are the sets that list workloads, such as judgedSet, in the same order for every workload.
	properties []*Set
	// sets are the ingress sets as a namespace has them. Workloads with the same groups have them in the same order.
	sets []*Set
}

// noMasqueradedClients stands for a workload that is not in the table.
var noMasqueradedClients = sync.OnceValue(func() *masqueradedClients { return masqueraded(Spec{}, nil).withSets(nil) })

// masqueraded returns the clients of a workload, without sets. The entries of self are what it may not ask itself
// through a Service.
func masqueraded(spec Spec, self []policy.Entry) *masqueradedClients {
	side := spec.written(policy.Ingress)
	out := &masqueradedClients{allowed: side.allowed.list, denied: side.denied.list}
	for _, e := range self {
		out.denied = withEntry(out.denied, e)
	}
	for i, s := range families {
		out.addrs[i] = s.ownKeys(spec)
		var own, pairs []Element
		for _, a := range out.addrs[i] {
			own, pairs = append(own, Element{Key: a}), append(pairs, Element{Key: a + a})
		}
		property := func(name string, applies bool, members []Element) {
			if !applies {
				members = nil
			}
			out.properties = append(out.properties, &Set{Name: name + s.digit(), Members: members})
		}
		property(heldSet, true, own)
		property(judgedSet, spec.judges(policy.Ingress) || len(self) > 0, own)
		property(openSet, !spec.isolates(policy.Ingress), own)
		property(alertSet, spec.Mode != policy.Enforce, own)
		property(itselfSet, true, pairs)
	}
	return out
}

// sides returns the clients as the sides of a workload without egress entries.
func (c *masqueradedClients) sides() []judgedSide {
	const in = policy.Ingress
	return []judgedSide{Spec{}.written(policy.Egress), {in, &written{dir: in, list: c.allowed, but: c.denied}, &written{dir: in, list: c.denied}}}
}

// withSets returns a copy that has the sets for some groups.
func (c masqueradedClients) withSets(groups []peerGroup) *masqueradedClients {
	sides := c.sides()
	grouping := groupSides(sides, groups)
	c.sets = nil
	for _, s := range families {
		c.sets = append(c.sets, s.allowed(policy.Ingress, sides[1].allowed)...)
		c.sets = append(c.sets, s.denied(policy.Ingress, deniesPort|deniesPeer|deniesNets|deniesTypes, sides[1].denied)...)
	}
	for _, g := range groups {
		c.sets = append(c.sets, grouping.membersSet(g))
	}
	return &c
}

// ownSets returns empty sets for the rekeyed elements of several workloads.
func (c *masqueradedClients) ownSets(prefix string) (out []*Set) {
	for _, s := range c.sets {
		out = append(out, &Set{Name: prefix + s.Name, Key: append(slices.Clone(s.Key), s.Key[0]), Interval: s.Interval})
	}
	return out
}

// ownKeys returns the workload's addresses of this family as sorted keys.
func (s ruleFamily) ownKeys(spec Spec) (keys []string) {
	for _, ifc := range spec.Interfaces {
		for _, a := range ifc.Addrs {
			if a = a.Unmap(); a.Is6() == s.v6 {
				keys = append(keys, string(a.AsSlice()))
			}
		}
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

func (c *masqueradedClients) size() int { return c.allowed.Len() + c.denied.Len() }

func (c *masqueradedClients) sameAddrs(o *masqueradedClients) bool {
	return slices.Equal(c.addrs[0], o.addrs[0]) && slices.Equal(c.addrs[1], o.addrs[1])
}

// resembles reports whether two workloads have nearly the same clients.
func (c *masqueradedClients) resembles(o *masqueradedClients) bool {
	limit := min(c.size()/4, maxClassDifference)
	return max(c.size()-o.size(), o.size()-c.size()) <= limit &&
		!c.allowed.DiffersByMore(o.allowed, limit) && !c.denied.DiffersByMore(o.denied, limit)
}

// rekeyed turns elements of a set into those of a set for several workloads: each of the workload's addresses comes
// first, and the client's address last.
func (c *masqueradedClients) rekeyed(set int, list ...Element) (out []Element) {
	n := c.sets[set].Key[0].Padded()
	for _, own := range c.addrsFor(set) {
		turn := func(k string) string {
			if k == "" {
				return ""
			}
			return own + k[n:] + k[:n]
		}
		for _, e := range list {
			out = append(out, Element{Key: turn(e.Key), End: turn(e.End)})
		}
	}
	nft.SortElements(out)
	return out
}

// addrsFor returns the workload's addresses of the family of a set.
func (c *masqueradedClients) addrsFor(set int) []string {
	if c.sets[set].Key[0] == IPv6Addr {
		return c.addrs[1]
	}
	return c.addrs[0]
}

// changes returns the rekeyed elements to delete from a set and to add to it. If the addresses stay the same, its
// cost follows the number of clients that differ.
func (c *masqueradedClients) changes(to *masqueradedClients, set int, memo map[any]any) (del, add []Element) {
	if !c.sameAddrs(to) {
		return nft.DiffElements(c.all(set), to.all(set))
	}
	del, add = c.sets[set].Source.Changes(to.sets[set].Source, memo)
	return c.rekeyed(set, del...), c.rekeyed(set, add...)
}

func (c *masqueradedClients) all(set int) []Element { return c.rekeyed(set, c.sets[set].Elements()...) }
