package policyhistory

import (
	"maps"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// The first policy of a service replaces its separate ones. An undo follows the rules that have moved in this way, or the
// call would stay allowed.

// Moved returns the changes that the target would have made if it had come after such policies. [Target.RevertPolicy]
// takes them like its own. current returns the text of a policy, or "".
func (t *Target) Moved(current func(state.PolicyRef) string) (out []PolicyChange) {
	t.supposed = map[Hash]string{}
	bySlot := map[string]PolicyChange{}
	for _, c := range t.Changes {
		deletes := func(x PolicyChange) bool { return x.Slot == c.Slot && x.After == nil }
		g := t.latest(func(g Generation) bool { return slices.ContainsFunc(g.Changes, deletes) })
		if g == nil {
			continue
		}
		before, after := t.parsed(c.Before), t.parsed(c.After)
		if !policytext.IsSeparate(after) {
			continue
		}

		for _, heir := range g.Changes {
			ref, err := state.ParsePolicyRef(heir.Slot)
			isOwn := slices.ContainsFunc(t.Changes, func(x PolicyChange) bool { return x.Slot == heir.Slot })
			if err != nil || heir.Before != nil || isOwn || ref.Shadow || ref.Namespace != after.Namespace {
				continue
			}

			x, seen := bySlot[heir.Slot]
			if !seen {
				now := t.suppose(*heir.After, current(ref))
				x = PolicyChange{Slot: heir.Slot, Before: now, After: now}
			}
			if text, found := withoutAdded(t.parsed(x.Before), before, after); found {
				x.Before = t.suppose(*x.Before, text)
				bySlot[heir.Slot] = x
			}
		}
	}

	for _, slot := range slices.Sorted(maps.Keys(bySlot)) {
		out = append(out, bySlot[slot])
	}
	return out
}

// suppose returns a version with a text that the log may lack.
func (t *Target) suppose(version PolicyState, text string) *PolicyState {
	version.Text = HashOf(text)
	t.supposed[version.Text] = text
	return &version
}

// parsed returns a version of a policy. It is empty if the version does not exist, or is no longer stored.
func (t *Target) parsed(version *PolicyState) *policy.Policy {
	text, _ := t.textOf(version)
	p, _ := policytext.Parse(text)
	if p == nil {
		return &policy.Policy{}
	}
	p.Text = text
	return p
}

// withoutAdded returns the text of a policy without the rules that another one for the same pods has gained.
func withoutAdded(heir, before, after *policy.Policy) (text string, found bool) {
	if !policytext.SameSubject(heir, after) {
		return "", false
	}
	rest := *heir
	for _, d := range []policy.Direction{policy.Ingress, policy.Egress} {
		policytext.SetRules(&rest, d, policytext.Minus(heir.Rules(d), policytext.Minus(after.Rules(d), before.Rules(d))))
	}
	reasons.Of(heir).Annotate(&rest)
	text, err := policytext.Rewrite(heir.Text, rest)
	return text, err == nil && !policytext.SameRules(heir, &rest)
}
