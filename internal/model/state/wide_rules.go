package state

import (
	"cmp"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Reach is a set of the largest classes of peers.
type Reach uint8

// The classes are every pod and every outside address, in each address family.
const (
	PodsIPv4 Reach = 1 << iota
	WorldIPv4
	PodsIPv6
	WorldIPv6

	allIPv4  = PodsIPv4 | WorldIPv4
	allIPv6  = PodsIPv6 | WorldIPv6
	allPeers = allIPv4 | allIPv6
)

// WideRules states for whom rules allow all ports in one direction of a workload.
type WideRules struct {
	Everyone bool // a rule names no peer, so the isolation denies nothing
	Reach    Reach
}

// WideRulesOf returns those of a workload. A rule that expires, such as that of a trial, does not count. Neither do the peers
// that an earlier rule denies on all ports.
func WideRulesOf(set *policy.Set, w *identity.Workload, d policy.Direction) (wide WideRules) {
	var denied Reach
	passed := map[policy.Tier]bool{} // some peers skip the rest of the tier
	for _, r := range wideInOrder(deciding(set, w, d), d) {
		switch {
		case r.Action == policy.ActionPass:
			passed[r.tier] = true
		case r.Action == policy.ActionDeny && !passed[r.tier]:
			denied |= r.reach()
		case r.Action == policy.ActionAllow && len(r.Peers) == 0 && denied == 0:
			return WideRules{true, allPeers}
		case r.Action == policy.ActionAllow:
			wide.Reach |= r.reach() &^ denied
		}
	}
	return wide
}

// rankedRule is a rule with its place in the order of evaluation.
type rankedRule struct {
	policy.Rule
	tier     policy.Tier
	priority int32
}

// wideInOrder returns the permanent rules for all ports, and all Pass rules. The policies must be in the order of evaluation.
func wideInOrder(policies []*policy.Policy, d policy.Direction) (list []rankedRule) {
	const defaultPriority = 1000 // see policy.Spec
	for _, p := range policies {
		for _, r := range p.Rules(d) {
			if r.Action == policy.ActionPass || len(r.Ports) == 0 && r.Expires.IsZero() {
				list = append(list, rankedRule{r, p.Spec.Tier, cmp.Or(p.Spec.Priority, defaultPriority)})
			}
		}
	}

	// In the namespace tier, Deny precedes Allow at equal priority.
	isOfNamespace := func(r rankedRule) bool { return r.tier == policy.NamespaceTier }
	if first := slices.IndexFunc(list, isOfNamespace); first >= 0 {
		end := first
		for end < len(list) && isOfNamespace(list[end]) {
			end++
		}
		slices.SortStableFunc(list[first:end], func(a, b rankedRule) int {
			return cmp.Or(cmp.Compare(a.priority, b.priority), ordered.CompareBool(a.Action != policy.ActionDeny, b.Action != policy.ActionDeny))
		})
	}
	return list
}

// reach returns the classes that a rule matches. An address block with exceptions still allows the world, but does not deny it.
func (r rankedRule) reach() (all Reach) {
	if len(r.Peers) == 0 {
		return allPeers
	}
	for _, p := range r.Peers {
		var reach Reach
		if isEveryone(p) {
			reach |= PodsIPv4 | PodsIPv6
		}
		if isWorld(p) {
			reach |= WorldIPv4 | WorldIPv6
		}
		switch {
		case p.IPBlock == nil:
			all |= reach
		case len(p.IPBlock.Except) > 0 && r.Action == policy.ActionDeny:
		case strings.Contains(p.IPBlock.CIDR, ":"):
			all |= reach & allIPv6
		default:
			all |= reach & allIPv4
		}
	}
	return all
}
