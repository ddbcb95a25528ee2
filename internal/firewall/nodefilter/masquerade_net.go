package nodefilter

import (
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// When the members of a class gain or lose a client one after the other, each gets a copy of its element until the last has
// followed. If their plans are committed together, those copies need not be written.

// onlyPermissions reports whether a plan only adds and deletes exact permissions of clients.
func (p *masqueradePlan) onlyPermissions() bool {
	isOther := func(c nft.Change) bool {
		if c.Op != nft.AddElements && c.Op != nft.DeleteElements {
			return true
		}
		isProperty := slices.Contains(propertySets[:], strings.TrimRight(c.Name, "46"))
		return c.Set.Interval || c.Set.Verdicts || isProperty || restricts(c.Name)
	}
	for _, changes := range p.steps {
		if slices.ContainsFunc(changes, isOther) {
			return false
		}
	}
	return true
}

// netPlans replaces consecutive plans by one with the same result, if all of them only change exact permissions. That plan adds
// elements before it deletes any, so a client passes meanwhile exactly if it is allowed before or after.
func netPlans(plans []*masqueradePlan) []*masqueradePlan {
	if len(plans) < 2 || slices.ContainsFunc(plans, func(p *masqueradePlan) bool { return !p.onlyPermissions() }) {
		return plans
	}
	pending := netChanges{}
	for _, p := range plans {
		for _, changes := range p.steps {
			pending.add(changes)
		}
	}
	net := &masqueradePlan{table: plans[0].table}
	for e, op := range pending {
		net.elements(stepApply, op, e.set, nft.Element{Key: e.key})
	}
	return []*masqueradePlan{net}
}

// netChanges has the elements whose presence changes, with AddElements or DeleteElements.
type netChanges map[exactElement]nft.Op

type exactElement struct {
	set *nft.Set
	key string
}

// add applies changes of elements. No plan has a redundant change, so a second change of an element reverts the first.
func (n netChanges) add(changes []nft.Change) {
	for _, c := range changes {
		for _, member := range c.Elements {
			e := exactElement{c.Set, member.Key}
			if _, reverted := n[e]; reverted {
				delete(n, e)
			} else {
				n[e] = c.Op
			}
		}
	}
}
