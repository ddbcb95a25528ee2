package policy

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// An AddressGroup is a named, cluster-scoped list of CIDRs that native policies can use as a peer.
type groupDocument struct {
	// Always bulkhead.dev/v1alpha1.
	APIVersion string `json:"apiVersion"`
	// Always AddressGroup.
	Kind string `json:"kind"`
	// Name, labels and annotations.
	Metadata nativeMeta `json:"metadata"`
	// The group's members.
	Spec groupSpec `json:"spec"`
}

type groupSpec struct {
	// IPv4 and IPv6 CIDRs. An empty group matches nothing.
	CIDRs []string `json:"cidrs"`
}

// maxGroupCIDRs limits an AddressGroup to about what the API server can store in one object.
const maxGroupCIDRs = 50_000

func fromGroup(d *groupDocument) (Policy, *converter) {
	c := &converter{}
	m := &d.Metadata
	p := Policy{
		Kind:        KindAddressGroup,
		Namespace:   m.Namespace,
		Name:        m.Name,
		Labels:      m.Labels,
		Annotations: m.Annotations,
		Spec:        Spec{CIDRs: d.Spec.CIDRs},
	}
	p.Shadow = c.mode("metadata.annotations["+ModeAnnotation+"]", m.Annotations[ModeAnnotation])
	if d.Spec.CIDRs == nil { // a truncated file must not empty a deny list
		c.add("spec.cidrs", "cidrs is missing; write cidrs: [] for an empty group")
	}
	return p, c
}

func groupNode(p *Policy) mappingNode {
	spec := mapping()
	spec.put("cidrs", sequenceOf(p.Spec.CIDRs, str))
	return spec
}

func (c *checker) addressGroup(p *Policy) {
	if n := len(p.Spec.CIDRs); n > maxGroupCIDRs {
		c.add("spec.cidrs", "%d CIDRs; want at most %d", n, maxGroupCIDRs)
		return
	}
	c.members = slices.Grow(c.members, len(p.Spec.CIDRs))
	for i, text := range p.Spec.CIDRs {
		member, err := parseCIDR(text)
		if err != nil {
			c.add(fmt.Sprintf("spec.cidrs[%d]", i), "%s", err)
		}
		c.members = append(c.members, member)
	}
}

// parseCIDRs returns the union of CIDRs that check has validated.
func parseCIDRs(cidrs []string) []netip.Prefix {
	if len(cidrs) == 0 {
		return nil
	}
	out := make([]netip.Prefix, len(cidrs))
	for i, text := range cidrs {
		out[i], _ = parseCIDR(text)
	}
	return asUnion(out)
}

// asUnion is like [identity.Union], but returns the list itself if it is sorted and disjoint already, as most feeds are.
func asUnion(list []netip.Prefix) []netip.Prefix {
	for i := 1; i < len(list); i++ {
		previous, addr := list[i-1], list[i].Addr()
		if !previous.Addr().Less(addr) || previous.Contains(addr) {
			return identity.Union(list)
		}
	}
	return list
}

// resolveGroups gives each addressGroup peer the members of the active group of that name. Sets share
// compiled policies, so a policy is copied if its groups changed, and only such policies are recompiled.
func resolveGroups(list []*compiled) {
	groups := map[string][]netip.Prefix{}
	for _, c := range list {
		if c.Kind == KindAddressGroup && !c.Shadow {
			groups[c.Name] = c.members
		}
	}
	stale := func(p peer) bool { return p.group != "" && !slices.Equal(p.prefixes, groups[p.group]) }
	for i, c := range list {
		if c.hasRule(func(r rule) bool { return slices.ContainsFunc(r.peers, stale) }) {
			list[i] = c.deepCopy()
			for h := range list[i].directions {
				h.resolveGroups(groups)
			}
		}
	}
}

func (h *sideRules) resolveGroups(groups map[string][]netip.Prefix) {
	for i := range h.rules {
		r := &h.rules[i]
		r.peers = slices.Clone(r.peers)
		for j := range r.peers {
			if p := &r.peers[j]; p.group != "" {
				p.prefixes = groups[p.group]
			}
		}
	}
}

// WithoutGroups returns a set that decides connections as s does, but does not keep the documents of its AddressGroups in
// memory. The result is valid only for evaluating connections.
func (s *Set) WithoutGroups() *Set {
	isGroup := func(c *compiled) bool { return c.Kind == KindAddressGroup }
	if !slices.ContainsFunc(s.policies, isGroup) {
		return s
	}
	return indexed(slices.DeleteFunc(slices.Clone(s.policies), isGroup)) // the rules already have the members
}
