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
	// properties are the sets that list workloads, such as judgedSet. sets are the ingress sets as a namespace has
	// them, those of IPv4 first. Both have the same names and order for every workload.
	properties, sets []*Set
}

// noMasqueradedClients stands for a workload that is not in the table.
var noMasqueradedClients = sync.OnceValue(func() *masqueradedClients { return masqueraded(Spec{}, nil) })

// masqueraded returns the clients of a workload. The entries of self are what it may not ask itself through a Service.
func masqueraded(spec Spec, self []policy.Entry) *masqueradedClients {
	side := spec.written(policy.Ingress)
	out := &masqueradedClients{allowed: side.allowed.list, denied: side.denied.list}
	for _, e := range self {
		out.denied = withEntry(out.denied, e)
	}
	allowed, denied := &written{list: out.allowed, but: out.denied}, &written{list: out.denied}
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
		out.sets = append(out.sets, s.allowed(policy.Ingress, allowed)...)
		out.sets = append(out.sets, s.denied(policy.Ingress, deniesPort|deniesPeer|deniesNets|deniesTypes, denied)...)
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

// rekeyed turns elements of a set into those of the table's set for all workloads: each of the workload's addresses
// comes first, and the client's address last.
func (c *masqueradedClients) rekeyed(set int, list ...Element) (out []Element) {
	n := c.sets[set].Key[0].Padded()
	for _, own := range c.addrs[set*len(families)/len(c.sets)] {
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
