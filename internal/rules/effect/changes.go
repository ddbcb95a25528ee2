package effect

import (
	"cmp"
	"iter"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/portset"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Change is the difference at one end for one peer.
type Change struct {
	Subject   *Party
	Direction policy.Direction
	// Peer includes the parties that have it as an ancestor, except for those in Except and their descendants. These
	// have a Change of their own, or did not change.
	Peer         *Party
	Except       []*Party
	Gained, Lost portset.Set
}

// PodsOf yields the services that a wide peer of a change includes, without those that have gone. If there is none, it yields
// the peer itself, unless that is no pod.
func (u *Universe) PodsOf(c Change, now time.Time) iter.Seq[*Party] {
	var candidates []*Party
	switch {
	case c.Peer == u.Stranger:
		candidates = u.Pods
	case c.Peer.Kind == Future:
		candidates = u.namespaces[c.Peer.Workload.Namespace].pods
	}

	return func(yield func(*Party) bool) {
		found := false
		for _, p := range candidates {
			isExcepted := slices.Contains(c.Except, p) || slices.Contains(c.Except, p.Parent)
			callsItself := p == c.Subject && p.replica == nil // that traffic is not filtered
			if !p.IsService() || isExcepted || callsItself || u.isGone(p, now) {
				continue
			}
			found = true
			if !yield(p) {
				return
			}
		}
		if !found && c.Peer.Kind <= Future {
			yield(c.Peer)
		}
	}
}

func (u *Universe) isGone(p *Party, now time.Time) bool {
	if p.Kind != Stopped {
		return false
	}
	r := u.View.Remembered(p.Workload.Service)
	return r != nil && now.Sub(r.Last) > directory.GoneAfter
}

// Changes yields the differences between two sets, by subject, direction and peer. Both sets must be as of the same time;
// see [Permanent]. No peer of a change lies partly inside and partly outside of a block or name in the further sets.
func (u *Universe) Changes(before, after *policy.Set, further ...*policy.Set) iter.Seq[Change] {
	return func(yield func(Change) bool) {
		for _, subject := range u.Affected(before, after) {
			for _, d := range directions {
				for _, c := range u.ChangesAt(subject, d, before, after, further...) {
					if !yield(c) {
						return
					}
				}
			}
		}
	}
}

// Affected returns the pods that a changed policy selects, before or after. No other end can differ.
func (u *Universe) Affected(before, after *policy.Set) (out []*Party) {
	changed := changedPolicies(before.Policies(), after.Policies())
	groups := map[string]bool{}
	for _, p := range changed {
		if p.Kind == policy.KindAddressGroup {
			groups[p.Name] = true
		}
	}

	if len(groups) > 0 {
		usesGroup := func(r policy.Rule) bool {
			return slices.ContainsFunc(r.Peers, func(peer policy.Peer) bool { return groups[peer.AddressGroup] })
		}
		for _, p := range after.Policies() {
			if slices.ContainsFunc(p.Spec.Ingress, usesGroup) || slices.ContainsFunc(p.Spec.Egress, usesGroup) {
				changed = append(changed, p)
			}
		}
	}

	for _, p := range changed {
		out = append(out, u.Selected(p)...)
	}
	return sorted(out)
}

// changedPolicies returns both versions of the policies that differ between two sorted lists.
func changedPolicies(before, after []*policy.Policy) (out []*policy.Policy) {
	for len(before) > 0 && len(after) > 0 {
		a, b := before[0], after[0]
		order := cmp.Or(strings.Compare(a.Namespace, b.Namespace), strings.Compare(a.Name, b.Name), strings.Compare(a.Kind, b.Kind))
		differs := order != 0 || (a != b && !reflect.DeepEqual(a.Spec, b.Spec))
		if order <= 0 {
			before = before[1:]
			if differs {
				out = append(out, a)
			}
		}
		if order >= 0 {
			after = after[1:]
			if differs {
				out = append(out, b)
			}
		}
	}
	return slices.Concat(out, before, after)
}

// ChangesAt is like [Universe.Changes] for one end.
func (u *Universe) ChangesAt(subject *Party, d policy.Direction, before, after *policy.Set, further ...*policy.Set) (out []Change) {
	old := u.Access(before, subject, d)
	next := u.Access(after, subject, d)
	changes := map[*Party]*Change{}
	changeOf := func(peer *Party) *Change {
		if changes[peer] == nil {
			c := &Change{Subject: subject, Direction: d, Peer: peer}
			c.Gained, c.Lost = difference(old.ByFamily(peer), next.ByFamily(peer))
			changes[peer] = c
		}
		return changes[peer]
	}
	followsParent := func(p *Party) bool {
		if p.Parent == nil {
			return false
		}
		own, wider := changeOf(p), changeOf(p.Parent)
		return own.Gained.Equal(wider.Gained) && own.Lost.Equal(wider.Lost)
	}
	listedAs := func(p *Party) *Party {
		for followsParent(p) {
			p = p.Parent
		}
		return p
	}

	// A party that differs from its parent is an exception of the change that includes the parent.
	unreachable := func(p *Party) bool { return len(old.examples(p)) == 0 }
	peers := u.Peers(subject, d, slices.Concat([]*policy.Set{before}, further, []*policy.Set{after})...)
	listed := slices.DeleteFunc(slices.Clone(peers), func(p *Party) bool { return unreachable(p) || followsParent(p) })
	for _, peer := range listed {
		if peer.Parent != nil {
			wider := listedAs(peer.Parent)
			changeOf(wider).Except = append(changeOf(wider).Except, peer)
		}
	}

	for _, peer := range listed {
		if c := changeOf(peer); len(c.Gained)+len(c.Lost) > 0 {
			out = append(out, *c)
		}
	}

	// Where a name leads into a block, a change may show in neither of them, as when an address of an allowed name is
	// denied. The change of the world does not show it either, because that excludes the names that differ.
	hosts := namedHosts{old: old, next: next}
	for _, peer := range peers {
		if peer.Kind == Name {
			hosts.names = append(hosts.names, changeOf(peer))
		}
	}
	for _, peer := range Overlaps(peers) {
		c := Change{Subject: subject, Direction: d, Peer: peer}
		c.Gained, c.Lost = hosts.differenceIn(peer.Parent)
		if block := listedAs(peer.Parent); block.Kind == Block {
			c.Gained, c.Lost = c.Gained.Without(changeOf(block).Gained), c.Lost.Without(changeOf(block).Lost)
		}
		if len(c.Gained)+len(c.Lost) > 0 {
			out = append(out, c)
		}
	}
	return out
}

// difference returns the ports that open and close in any address family.
func difference(before, after [][]policy.Ruling) (gained, lost portset.Set) {
	for family := range before {
		old, next := AllowedBy(before[family]), AllowedBy(after[family])
		gained = gained.Or(next.Without(old))
		lost = lost.Or(old.Without(next))
	}
	return gained, lost
}

// DeniedBlocks returns the blocks in which a rule of a set denies all that a change gains for a DNS name. The name may
// lead into any of them. It omits a block with a part that is not denied, so that no gain is hidden.
func (u *Universe) DeniedBlocks(c Change, set *policy.Set) (out []*Party) {
	if c.Peer.Kind != Name || len(c.Lost) > 0 {
		return nil
	}
	access := u.Access(set, c.Subject, c.Direction)
	isDenied := func(block *Party) bool {
		rest := c.Gained
		for _, r := range access.Rulings(&Party{Kind: Overlap, Addrs: block.Addrs, names: c.Peer.names}) {
			if !r.Allow && r.Policy != nil {
				rest = rest.Without(r.Ports)
			}
		}
		return len(rest) == 0
	}

	blocks := slices.DeleteFunc(u.Peers(c.Subject, c.Direction, set), func(p *Party) bool { return p.Kind != Block })
	partlyOpen := map[*Party]bool{}
	for _, block := range blocks {
		if !isDenied(block) {
			for p := block; p != nil; p = p.Parent {
				partlyOpen[p] = true
			}
		}
	}
	return slices.DeleteFunc(blocks, func(p *Party) bool { return partlyOpen[p] || p.Parent.Kind == Block && !partlyOpen[p.Parent] })
}
