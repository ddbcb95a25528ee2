package policy

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// Selecting returns the policies that select a workload and isolate it in a direction. Host-network
// workloads are never selected, because their traffic cannot be distinguished from the node's.
//
// "The most common case is … hostNetwork pods are ignored when matching podSelector and
// namespaceSelector" (Kubernetes, Network Policies, "hostNetwork pods").
func (s *Set) Selecting(w *identity.Workload, d Direction) []*Policy {
	var out []*Policy
	for _, c := range s.selecting(w, d) {
		if c.sideRules(d).isolates {
			out = append(out, c.Policy)
		}
	}
	return out
}

// About returns the policies that apply to one direction of a workload, in order of evaluation.
// Unlike [Set.Selecting], it includes those that do not isolate.
func (s *Set) About(w *identity.Workload, d Direction) []*Policy {
	return policiesOf(slices.Concat(s.cluster(AdminTier, w, d), s.selecting(w, d), s.cluster(BaselineTier, w, d)))
}

// Applying returns each policy that applies to a direction of a workload or restricts its lookups, once.
func (s *Set) Applying(w *identity.Workload) (out []*Policy) {
	all := slices.Concat(s.About(w, Ingress), s.About(w, Egress))
	for _, c := range s.lookups {
		if w != nil && c.selected(w) {
			all = append(all, c.Policy)
		}
	}
	for _, p := range all {
		if !slices.Contains(out, p) {
			out = append(out, p)
		}
	}
	return out
}

// selecting lists the namespaced policies and GlobalPolicies that select a workload, by priority.
func (s *Set) selecting(w *identity.Workload, d Direction) []*compiled {
	if w == nil || w.HostNetwork {
		return nil
	}
	var out []*compiled
	for _, c := range s.spaces[w.Namespace] {
		if c.sideRules(d) != nil && c.selects.matchesPod(w) {
			out = append(out, c)
		}
	}
	if global := s.cluster(NamespaceTier, w, d); len(global) > 0 {
		out = append(global, out...)
		slices.SortStableFunc(out, comparePriorities)
	}
	return out
}

// cluster lists the cluster-scoped policies of a tier that select a workload, in order of evaluation.
func (s *Set) cluster(tier Tier, w *identity.Workload, d Direction) []*compiled {
	if w == nil || w.HostNetwork {
		return nil
	}
	var out []*compiled
	for _, c := range s.tiers[tier] {
		if c.sideRules(d) != nil && c.selected(w) {
			out = append(out, c)
		}
	}
	return out
}

// selected reports whether the policy selects a workload.
func (c *compiled) selected(w *identity.Workload) bool {
	if w.HostNetwork || !c.selects.matchesPod(w) {
		return false
	}
	if c.spaces != nil {
		return c.spaces.matches(w.NamespaceLabels)
	}
	return w.Namespace == c.Namespace
}

// directions yields the rules of each direction that the policy applies to.
func (c *compiled) directions(yield func(*sideRules) bool) {
	for _, side := range [...]*sideRules{c.egress, c.ingress} {
		if side != nil && !yield(side) {
			return
		}
	}
}

func (c *compiled) sideRules(d Direction) *sideRules {
	if d == Ingress {
		return c.ingress
	}
	return c.egress
}
