package policyhistory

import (
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
)

// Promotions returns a warning for each later change that has replaced shadows of the target by active policies. An undo
// leaves those in place, although they have the rules of the target.
func (t *Target) Promotions() (warnings []string) {
	var changes []uint64
	promoted := map[uint64][]string{}
	for _, c := range t.Changes {
		active, isShadow := replacedBy(c.Slot)
		if !isShadow || c.After == nil {
			continue
		}

		deletes := func(x PolicyChange) bool { return x.Slot == c.Slot && x.After == nil }
		writes := func(x PolicyChange) bool { return x.Slot == active.StoreKey() && x.After != nil }
		g := t.latest(func(g Generation) bool {
			return slices.ContainsFunc(g.Changes, deletes) && slices.ContainsFunc(g.Changes, writes)
		})
		if g == nil {
			continue
		}
		if promoted[g.Number] == nil {
			changes = append(changes, g.Number)
		}
		promoted[g.Number] = append(promoted[g.Number], active.String())
	}

	for _, n := range changes {
		remedy, next := t.toRevert(n, "to revert that")
		warnings = append(warnings, fmt.Sprintf("change %s has promoted shadows of change %s, and these policies stay active: %s; %s: %s",
			command.ChangeName(n), command.ChangeName(t.Number), count.List(promoted[n], 3), remedy, next))
	}
	return warnings
}

// replacedBy returns the policy that the shadow in a slot is to replace, or false if the slot is not that of a shadow.
func replacedBy(slot string) (active state.PolicyRef, isShadow bool) {
	ref, err := state.ParsePolicyRef(slot)
	active.Key, isShadow = state.ReplacedBy(ref.Key)
	return active, err == nil && (isShadow || ref.Shadow)
}
