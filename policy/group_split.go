package policy

import (
	"iter"
	"maps"
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// A large AddressGroup in a Deny rule need not be copied into the rules of every workload. Removing its addresses from the
// rule changes a verdict only where that rule decided it. The workloads' rules are therefore compiled without the group,
// and the node keeps one copy of the group and drops those connections itself.
//
// The node sees only addresses and ports. A CIDR that contains a pod, a node, a Service or another address with a role
// is "local": it stays in the rules of the workloads, where selectors, backends and built-in rules apply to it.

// maxLate limits the CIDRs that are exceptions because they became local after their group was split.
const maxLate = maxExceptions / 4

// SharedGroup is the part of a large AddressGroup that a node keeps once. It is immutable.
type SharedGroup struct {
	Name    string
	Version uint64         // is higher for later contents
	CIDRs   []netip.Prefix // sorted and disjoint

	// Edition changes if the contents change together with a policy. The node cannot replace them for all workloads at once
	// then, because the new contents are right only with a workload's new rules.
	Edition uint64
}

// Contains reports whether the group has an address.
func (g *SharedGroup) Contains(a netip.Addr) bool { return inSorted(g.CIDRs, a) }

// GroupSplit divides the large AddressGroups of a Set between a node and its workloads. It is immutable.
type GroupSplit struct {
	minCIDRs   int
	set        *Set
	generation uint64 // of the view
	version    uint64 // the highest of any SharedGroup so far

	large  bool                   // the set has a large group
	groups map[string]*splitGroup // the large groups of Deny rules
	rest   *Set                   // the set with only the local CIDRs of those groups in its Deny rules
	copies map[*Policy]*compiled  // the policies that differ in rest
}

// splitGroup is one divided group. It is immutable.
type splitGroup struct {
	members []netip.Prefix
	local   []netip.Prefix
	shared  *SharedGroup   // the members that were not local when the group last changed
	late    []netip.Prefix // those of shared that have become local since
}

// NewGroupSplit returns the split of no policies. A group is large if it has at least minCIDRs disjoint CIDRs.
func NewGroupSplit(minCIDRs int) *GroupSplit { return &GroupSplit{minCIDRs: minCIDRs} }

// Next returns the split for a set and a view that is not older than the previous one. Unless a group has changed, its
// cost depends only on the difference between the views.
func (sp *GroupSplit) Next(s *Set, v *identity.View) *GroupSplit {
	if s == sp.set && (len(sp.groups) == 0 || v.Generation == sp.generation) {
		return sp
	}
	next := *sp
	next.set = s
	next.generation = v.Generation
	next.groups = maps.Clone(sp.groups)
	if s != sp.set {
		next.findGroups()
	}
	for name, g := range next.groups {
		if g.shared != nil { // otherwise the group is new or has changed, and is not split yet
			g = g.follow(rolesSince(v, sp.generation))
		}
		if g.shared == nil || len(g.late) > maxLate {
			next.version++
			g = splitMembers(name, next.version, g.members, v)
			if before := sp.groups[name]; before != nil {
				g.shared.Edition = before.shared.Edition
				if !next.sameApartFromGroups(sp) {
					g.shared.Edition = next.version
				}
			}
		}
		next.groups[name] = g
	}
	if s != sp.set || !maps.Equal(next.groups, sp.groups) {
		next.reduce()
	}
	return &next
}

// sameApartFromGroups reports whether the policies of two splits differ at most in the groups that they divide.
func (sp *GroupSplit) sameApartFromGroups(other *GroupSplit) bool {
	return slices.EqualFunc(sp.set.policies, other.set.policies, func(a, b *compiled) bool {
		divided := a.Kind == KindAddressGroup && sp.groups[a.Name] != nil && other.groups[a.Name] != nil
		return a.Policy == b.Policy || a.Key() == b.Key() && (divided || a.Text != "" && a.Text == b.Text)
	})
}

// SplitAgain reports whether a group was divided differently since an earlier split of the same policies. The rules of
// every workload must then be updated.
func (sp *GroupSplit) SplitAgain(earlier *GroupSplit) bool {
	return sp.set == earlier.set && sp.version != earlier.version
}

// findGroups lists the large groups of Deny rules. Those that have changed are not split yet.
func (sp *GroupSplit) findGroups() {
	before := sp.groups
	sp.groups = map[string]*splitGroup{}
	sp.large = false
	for _, c := range sp.set.policies {
		if c.Kind != KindAddressGroup || len(c.members) < sp.minCIDRs {
			continue
		}
		sp.large = true
		denied := func(p *compiled) bool { return p.deniesGroup(func(name string) bool { return name == c.Name }) }
		if !slices.ContainsFunc(sp.set.policies, denied) {
			continue
		}
		if g := before[c.Name]; g != nil && slices.Equal(g.members, c.members) {
			sp.groups[c.Name] = g
		} else {
			sp.groups[c.Name] = &splitGroup{members: c.members}
		}
	}
}

// deniesGroup reports whether a Deny rule of the policy has one of the matching groups as a peer.
func (c *compiled) deniesGroup(match func(name string) bool) bool {
	return c.hasRule(func(r rule) bool {
		return r.action == ActionDeny && slices.ContainsFunc(r.peers, func(p peer) bool { return p.group != "" && match(p.group) })
	})
}

func splitMembers(name string, version uint64, members []netip.Prefix, v *identity.View) *splitGroup {
	local := overlappingAny(members, roles(v))
	shared := &SharedGroup{Name: name, Version: version, CIDRs: withoutSublist(members, local)}
	return &splitGroup{members: members, local: local, shared: shared}
}

// withoutSublist returns list without the prefixes of sublist, which are in the same order. The result may be list itself.
func withoutSublist(list, sublist []netip.Prefix) []netip.Prefix {
	if len(sublist) == 0 {
		return list
	}
	out := make([]netip.Prefix, 0, len(list)-len(sublist))
	for _, p := range list {
		if len(sublist) > 0 && sublist[0] == p {
			sublist = sublist[1:]
		} else {
			out = append(out, p)
		}
	}
	return out
}

// follow returns a copy of the group in which the shared CIDRs that overlap the changed addresses have become local. It
// returns g itself if no further CIDR becomes local.
func (g *splitGroup) follow(changed iter.Seq[netip.Prefix]) *splitGroup {
	alreadyLate := func(p netip.Prefix) bool { return inSorted(g.late, p.Addr()) }
	late := slices.DeleteFunc(overlappingAny(g.shared.CIDRs, changed), alreadyLate)
	if len(late) == 0 {
		return g
	}
	next := *g
	next.late = identity.Union(slices.Concat(g.late, late))
	next.local = identity.Union(slices.Concat(g.local, late))
	return &next
}

// reduce computes sp.rest, the policies without the shared CIDRs. It reuses the copies of unchanged policies, so that no
// workload is recompiled when only shared CIDRs change.
func (sp *GroupSplit) reduce() {
	before := sp.copies
	sp.copies = map[*Policy]*compiled{}
	sp.rest = sp.set
	if len(sp.groups) == 0 {
		return
	}
	list := slices.Clone(sp.set.policies)
	for i, c := range list {
		if !c.deniesGroup(func(name string) bool { return sp.groups[name] != nil }) {
			continue
		}
		list[i] = sp.withLocalCIDRs(c)
		if old := before[c.Policy]; old != nil && old.egress.sameRules(list[i].egress) && old.ingress.sameRules(list[i].ingress) {
			list[i] = old
		}
		sp.copies[c.Policy] = list[i]
	}
	sp.rest = indexed(list)
}

func (sp *GroupSplit) withLocalCIDRs(c *compiled) *compiled {
	out := c.deepCopy()
	for h := range out.directions {
		for i := range h.rules {
			r := &h.rules[i]
			r.peers = slices.Clone(r.peers)
			for j, p := range r.peers {
				if g := sp.groups[p.group]; g != nil && r.action == ActionDeny {
					r.peers[j].prefixes = g.local
				}
			}
		}
	}
	return out
}

// sameRules compares two compilations of one policy, which can differ in expired rules and in the members of groups.
func (h *sideRules) sameRules(o *sideRules) bool {
	if h == nil || o == nil {
		return h == o
	}
	sameMembers := func(a, b peer) bool { return slices.Equal(a.prefixes, b.prefixes) }
	sameRule := func(a, b rule) bool { return a.index == b.index && slices.EqualFunc(a.peers, b.peers, sameMembers) }
	return h.isolates == o.isolates && slices.EqualFunc(h.rules, o.rules, sameRule)
}
