package ruleset

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// StepsTo returns the rulesets that lead from the active one to want, which is the last. The step at the index
// switchAt is the first with the permissions of want.
//
// The namespace and the guards change their rules at different moments, so policy must not change together with the
// groups or the layout. New groups and sets are created first, policy then changes by elements alone, and the groups and
// sets that are no longer needed are removed last. The first and the last step change no verdict.
func StepsTo(active, want *Ruleset) (steps []*Ruleset, switchAt int) {
	if want.spec.Mode != policy.Enforce {
		return appendTransition(nil, active, want)
	}
	groups := GroupsIn(active.Tables...)
	wanted := GroupsIn(want.Tables...)
	if !slices.ContainsFunc(active.Tables, hasPermissions) { // no permission can move between sets
		groups = wanted
	}
	oldAndNew := sortGroups(slices.Concat(groups, wanted))
	addsGroups := len(oldAndNew) > len(groups)
	activeLayout := layoutOf(active)
	before := activeLayout.commonWith(want.spec.layout)
	after := want.spec.layout.commonWith(activeLayout)
	prepares := addsGroups || before != activeLayout
	// The first step recompiles the active policy. After a restart that policy may be unknown. The new sets are then
	// created together with the new policy, and the new groups in the last step.
	if prepares && comparablePolicies(active.spec, want.spec) {
		groups = oldAndNew
		active = rearranged(active.spec, oldAndNew, before)
		steps = append(steps, active)
	}
	if slices.Equal(groups, wanted) && after == want.spec.layout {
		return appendTransition(steps, active, want)
	}
	steps, switchAt = appendTransition(steps, active, rearranged(want.spec, groups, after))
	return append(steps, want), switchAt
}

func rearranged(spec Spec, groups []PeerGroup, l layout) *Ruleset {
	spec.layout = l
	spec.groups = groups
	return CompileGrouped(spec)
}

// comparablePolicies reports whether two specs enforce policies on the same interfaces.
func comparablePolicies(a, b Spec) bool {
	return a.Mode == policy.Enforce && b.Mode == policy.Enforce && slices.EqualFunc(a.Interfaces, b.Interfaces, Interface.Equal)
}

// appendTransition appends the intermediate specs that [Transition] returns, and then want.
func appendTransition(steps []*Ruleset, active, want *Ruleset) (_ []*Ruleset, switchAt int) {
	switchAt = len(steps)
	for _, spec := range Transition(active.spec, want.spec) {
		switchAt = len(steps)
		steps = append(steps, CompileGrouped(spec))
	}
	return append(steps, want), switchAt
}

// Transition returns the specs that must be applied between two policies, or nil if [Phases] are enough.
//
// A connection that both policies deny for different reasons could pass between the phases, for example if a new CIDR
// block is allowed before the denial within it is added. The denials of both policies are therefore applied first. Then
// the permissions change, and the old denials are removed last.
func Transition(have, want Spec) []Spec {
	if !comparablePolicies(have, want) {
		return nil
	}
	if !mayLeak(have.Sides.Egress, want.Sides.Egress) && !mayLeak(have.Sides.Ingress, want.Sides.Ingress) {
		return nil
	}
	mergeDenials(&have.Sides.Egress, &want.Sides.Egress)
	mergeDenials(&have.Sides.Ingress, &want.Sides.Ingress)
	return []Spec{have, want}
}

// mergeDenials gives both sides the union of their denials, if both are filtered.
func mergeDenials(a, b *policy.Side) {
	if denialsDiffer(*a, *b) {
		a.Denied = unionOf(a.Denied, b.Denied)
		b.Denied = a.Denied
	}
}

func denialsDiffer(a, b policy.Side) bool {
	return a.Judged() && b.Judged() && !a.Denied.Equal(b.Denied)
}

// mayLeak reports whether a connection that both sides deny could pass between the phases of the change.
func mayLeak(a, b policy.Side) bool {
	if !denialsDiffer(a, b) {
		return false
	}
	if a.Isolated != b.Isolated || !a.Entries.Equal(b.Entries) || !slices.Equal(a.Names, b.Names) {
		return true
	}
	// With unchanged permissions, a leak is possible only if a new denial replaces an old one for the same peer,
	// possibly in another set.
	removed, added := a.Denied.Diff(b.Denied)
	if len(removed) == 0 {
		return false
	}
	removedPeers := map[netip.Prefix]bool{}
	for _, e := range removed {
		removedPeers[e.Peer] = true
	}
	removesBlock := slices.ContainsFunc(removed, isBlock)
	mayReplace := func(e policy.Entry) bool { return removesBlock || isBlock(e) || removedPeers[e.Peer] }
	return slices.ContainsFunc(added, mayReplace)
}

// isBlock reports whether the peer of an entry is more than one address.
func isBlock(e policy.Entry) bool { return !e.Peer.IsSingleIP() }

// unionOf returns the entries of both lists. If b adds only a few addresses, the result shares the rest with a.
func unionOf(a, b policy.List) policy.List {
	_, added := a.Diff(b)
	if len(added) > maxSingleElements || slices.ContainsFunc(added, isBlock) {
		return policy.ListOf(append(a.Slice(), added...)...)
	}
	for _, e := range added {
		a = WithEntry(a, e)
	}
	return a
}

// WithEntry adds an entry for a single address to a list.
func WithEntry(l policy.List, e policy.Entry) policy.List {
	peer := e.Peer.Addr()
	existing := slices.Clone(l.At(peer))
	return l.With(peer, append(existing, e)...)
}

// Phases are the transactions of a change, in an order that loses no packet that is allowed before and after.
//
// The kernel switches rules and exact keys at one moment, but a packet that is traversing the old rules already sees
// the new keys, and an interval set changes slightly later than everything else (pipapo swaps its copy at the end of
// the commit). A permission must therefore exist before rules rely on it, and be deleted only when none does. The
// elements of a set that restricts traffic are added and deleted in the opposite order.
type Phases struct {
	More  []nft.Change // changes that only allow more, including interval sets that both gain and lose elements
	Rules []nft.Change // chains, rules, verdict maps, and whole tables
	Less  []nft.Change // changes that only allow less
}

// PhasesOf orders changes. restricts reports whether the elements of a set take permissions away.
func PhasesOf(changes []nft.Change, restricts func(set string) bool) (p Phases) {
	for _, c := range changes {
		// New intervals may overlap the old ones, so a deletion must be in the same transaction as the addition.
		// The same holds for a key of a map that gets another value.
		mayOverlap := c.Set != nil && (c.Set.Interval || c.Set.Value != 0)
		replaces := c.Op == nft.DeleteElements && mayOverlap && includes(changes, nft.AddElements, c.Table, c.Name)
		withAdditions := c.Op == nft.AddElements || replaces
		isVerdictMap := c.Set != nil && c.Set.Verdicts
		onlyRecords := c.Chain != nil && c.Chain.Records && c.Op != nft.DeleteChain
		switch {
		case createsOrDeletes(changes, c.Table), isVerdictMap:
			p.Rules = append(p.Rules, c)
		case restricts(c.Name) && withAdditions:
			p.Less = append(p.Less, c)
		case restricts(c.Name) && c.Op == nft.DeleteElements:
			p.More = append(p.More, c)
		case c.Op == nft.AddCounter, c.Op == nft.AddSet, withAdditions, onlyRecords:
			p.More = append(p.More, c)
		case c.Op == nft.DeleteElements, c.Op == nft.DeleteSet, c.Op == nft.DeleteCounter, retiresQueryChain(changes, c):
			p.Less = append(p.Less, c)
		default:
			p.Rules = append(p.Rules, c)
		}
	}
	return p
}

// retiresQueryChain reports whether a change empties or deletes a chain that a query filter no longer jumps to. A query
// that the old rules are reading still does.
func retiresQueryChain(changes []nft.Change, c nft.Change) bool {
	isTarget := c.Chain != nil && c.Chain.Hook == nil
	return isTarget && strings.HasSuffix(c.Table.Name, QuerySuffix) && includes(changes, nft.DeleteChain, c.Table, c.Name)
}

// Combined returns the phases with the additions moved into the transaction of the deletions, if their order does not matter.
// That is so if they change only the exact permissions of different peers, as when a pod is replaced.
func (p Phases) Combined() Phases {
	if len(p.Rules) > 0 || len(p.More) == 0 || len(p.Less) == 0 {
		return p
	}
	gaining, onlyGains := peersOf(p.More, nft.AddElements)
	losing, onlyLosses := peersOf(p.Less, nft.DeleteElements)
	alsoLoses := func(peer string) bool { return slices.Contains(losing, peer) }
	if !onlyGains || !onlyLosses || slices.ContainsFunc(gaining, alsoLoses) {
		return p
	}
	return Phases{Less: slices.Concat(p.More, p.Less)}
}

// peersOf returns the addresses in the elements of some changes. It returns false unless each change applies op to a few exact
// permissions.
func peersOf(changes []nft.Change, op nft.Op) (peers []string, ok bool) {
	for _, c := range changes {
		if c.Op != op || len(c.Elements) > maxSingleElements {
			return nil, false
		}
		hasPeers := c.Set.Source != nil && !c.Set.Interval
		if !hasPeers || IsDenySet(c.Name) || !isPolicySet(c.Name) || slices.Contains(c.Elements, nft.Catchall) {
			return nil, false
		}
		for _, e := range c.Elements {
			peers = append(peers, e.Key[:c.Set.Key[0].Padded()])
		}
	}
	return peers, true
}

// includes reports whether one of the changes applies op to a set or chain.
func includes(changes []nft.Change, op nft.Op, t *nft.Table, name string) bool {
	return slices.ContainsFunc(changes, func(c nft.Change) bool {
		return c.Op == op && c.Table.SameAs(t) && c.Name == name
	})
}

// createsOrDeletes reports whether one of the changes creates or deletes a table.
func createsOrDeletes(changes []nft.Change, t *nft.Table) bool {
	return slices.ContainsFunc(changes, func(c nft.Change) bool {
		return (c.Op == nft.DeleteTable || c.Op == nft.CreateTable) && c.Table.SameAs(t)
	})
}

// InPhases orders the changes to a workload's own table and those to its guards separately.
func InPhases(changes []nft.Change) (rules, guards Phases) {
	var inside, outside []nft.Change
	for _, c := range changes {
		if IsGuardTable(c.Table) {
			outside = append(outside, c)
		} else {
			inside = append(inside, c)
		}
	}
	return PhasesOf(inside, IsDenySet), PhasesOf(outside, IsDenySet)
}

// Loosens reports whether a guard stops filtering frames by policy. Such a guard must be updated before the rules in
// the namespace.
func Loosens(have, want *Ruleset) bool {
	filters := func(t *nft.Table) bool { return t != nil && t.Chain("raw") != nil }
	for _, t := range have.Tables {
		if filters(t) && !filters(FindTable(want, t)) {
			return true
		}
	}
	return false
}
