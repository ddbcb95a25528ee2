package nodefilter

import (
	"slices"
	"sync"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// masqueradedClients is the desired content of the masquerade table for one workload. It is immutable.
type masqueradedClients struct {
	addrs           [2][]string // the workload's addresses as sorted keys, by family
	allowed, denied policy.List
	rejects         bool
	// properties has the workload's elements for the propertySets of IPv4, and then for those of IPv6.
	properties [2 * len(propertySets)][]nft.Element

	sets    []*nft.Set     // a result of clientSets
	grouped []ruleset.Side // the source of their elements
}

// propertySets are the sets that list the addresses of workloads.
var propertySets = [...]string{workloadsSet, filteredSet, openSet, alertSet, rejectSet, itselfSet}

// clientSets returns the ingress sets in the form used inside a workload's namespace. They are empty, and serve as
// patterns for all workloads with these peer groups.
func clientSets(groups []ruleset.PeerGroup) (out []*nft.Set) {
	const all = ruleset.DeniesPort | ruleset.DeniesPeer | ruleset.DeniesNets | ruleset.DeniesTypes
	sides := new(masqueradedClients).sides()
	ingress := sides[1]
	for _, s := range ruleset.Families {
		out = append(out, s.AllowSets(policy.Ingress, ingress.Allowed)...)
		out = append(out, s.DenySets(policy.Ingress, all, ingress.Denied)...)
	}
	grouping := ruleset.GroupSides(sides, groups)
	for _, g := range groups {
		out = append(out, grouping.MembersSet(g))
	}
	return out
}

// ungroupedSets returns the clientSets of the workloads without a class.
var ungroupedSets = sync.OnceValue(func() []*nft.Set { return clientSets(nil) })

// noMasqueradedClients returns the value for a workload that is not in the table.
var noMasqueradedClients = sync.OnceValue(func() *masqueradedClients { return masqueraded(ruleset.Spec{}).withSets(nil) })

// masqueraded returns the clients of a workload. The caller chooses their sets with withSets.
func masqueraded(spec ruleset.Spec) *masqueradedClients {
	side := ruleset.SideOf(spec, policy.Ingress)
	out := &masqueradedClients{allowed: side.Allowed.List, denied: side.Denied.List, rejects: ruleset.Rejects(spec, policy.Ingress)}
	for i, s := range ruleset.Families {
		out.addrs[i] = ownKeys(s, spec)
		var own, pairs []nft.Element
		for _, a := range out.addrs[i] {
			own = append(own, nft.Element{Key: a})
			pairs = append(pairs, nft.Element{Key: a + a})
		}
		property := func(name string, applies bool, members []nft.Element) {
			if applies {
				out.properties[i*len(propertySets)+slices.Index(propertySets[:], name)] = members
			}
		}
		property(workloadsSet, true, own)
		property(filteredSet, ruleset.Filters(spec, policy.Ingress), own)
		property(openSet, !ruleset.Isolates(spec, policy.Ingress), own)
		property(alertSet, spec.Mode != policy.Enforce, own)
		property(rejectSet, out.rejects, own)
		property(itselfSet, true, pairs)
	}
	return out
}

// sides returns the clients in the form that peer groups are computed from: an empty egress side and the ingress side.
func (c *masqueradedClients) sides() []ruleset.Side {
	ingress := ruleset.SideOf(ruleset.Spec{}, policy.Ingress)
	ingress.Allowed.List = c.allowed
	ingress.Allowed.Except = c.denied
	ingress.Denied.List = c.denied
	return []ruleset.Side{ruleset.SideOf(ruleset.Spec{}, policy.Egress), ingress}
}

// withSets returns a copy of c with the sets and peer groups of a class, which may be nil.
func (c masqueradedClients) withSets(class *clientClass) *masqueradedClients {
	c.sets = ungroupedSets()
	c.grouped = c.sides()
	if class != nil {
		c.sets = class.patterns
		ruleset.GroupSides(c.grouped, class.groups)
	}
	return &c
}

// ownSets returns empty sets for the rekeyed elements of several workloads. patterns is a result of clientSets.
func ownSets(prefix string, patterns []*nft.Set) (out []*nft.Set) {
	for _, s := range patterns {
		out = append(out, &nft.Set{Name: prefix + s.Name, Key: append(slices.Clone(s.Key), s.Key[0]), Interval: s.Interval})
	}
	return out
}

// ownKeys returns the workload's addresses of this family as sorted keys.
func ownKeys(s ruleset.Family, spec ruleset.Spec) (keys []string) {
	for _, ifc := range spec.Interfaces {
		for _, a := range ifc.Addrs {
			a = a.Unmap()
			if a.Is6() == s.V6 {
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

// resembles reports whether two workloads allow nearly the same clients. It is fastest if c was derived from o.
func (c *masqueradedClients) resembles(o *masqueradedClients) bool {
	limit := min(c.size()/4, maxClassDifference)
	return max(c.size()-o.size(), o.size()-c.size()) <= limit &&
		!o.allowed.DiffersByMore(c.allowed, limit) && !o.denied.DiffersByMore(c.denied, limit)
}

// rekeyed converts elements from the key format inside a workload's namespace to that of a set that several workloads
// share. It returns one element for each address of the workload, with that address first and the client's address
// last.
func (c *masqueradedClients) rekeyed(set int, list ...nft.Element) (out []nft.Element) {
	addrLen := c.sets[set].Key[0].Padded()
	for _, own := range c.addrsFor(set) {
		rekey := func(k string) string {
			if k == "" { // only the elements of interval sets have an end
				return ""
			}
			return own + k[addrLen:] + k[:addrLen]
		}
		for _, e := range list {
			out = append(out, nft.Element{Key: rekey(e.Key), End: rekey(e.End)})
		}
	}
	nft.SortElements(out)
	return out
}

// addrsFor returns the workload's addresses of the family of a set.
func (c *masqueradedClients) addrsFor(set int) []string {
	if c.sets[set].Key[0] == nft.IPv6Addr {
		return c.addrs[1]
	}
	return c.addrs[0]
}

// changes returns the rekeyed elements to delete from a set and to add to it. If the workload's addresses stay the
// same, the cost is proportional to the number of clients that differ.
func (c *masqueradedClients) changes(to *masqueradedClients, set int, memo map[any]any) (del, add []nft.Element) {
	if !c.sameAddrs(to) {
		return nft.DiffElements(c.all(set), to.all(set))
	}
	del, add = ruleset.ChangesFor(c.sets[set], c.grouped, to.grouped, memo)
	return c.rekeyed(set, del...), c.rekeyed(set, add...)
}

// all returns all rekeyed elements of a set.
func (c *masqueradedClients) all(set int) []nft.Element {
	return c.rekeyed(set, ruleset.ElementsFor(c.sets[set], c.grouped)...)
}
