package history

import (
	"fmt"
	"maps"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Restore plans the return to an earlier state of the policies and modes that nodes store. It returns the policies
// that only a file in policyDir can restore.
func (l Log) Restore(p *change.Plan, was *Past) (left []string, err error) {
	for _, ref := range slices.SortedFunc(maps.Keys(was.policies), state.ComparePolicyRefs) {
		then := was.policies[ref]
		switch now, exists := p.Wanted[ref]; {
		case then == nil && !exists, then != nil && exists && HashOf(now.Text) == then.Text:
		case exists && now.From != state.SourceAPI:
			left = append(left, fmt.Sprintf("%s was different, and %s manages it", ref, now.From))
		case then == nil:
			delete(p.Wanted, ref)
		case then.From != state.SourceAPI:
			left = append(left, fmt.Sprintf("%s was managed by %s, which no longer contains it", ref, then.From))
		default:
			continue
		}
		delete(was.policies, ref)
	}
	texts, err := l.textsOf(was)
	if err != nil {
		return nil, err
	}
	for ref, then := range was.policies {
		restored, err := state.ParseStored(ref, then.File, texts[then.Text])
		if err != nil {
			return nil, fmt.Errorf("history: %w", err)
		}
		p.Wanted[ref] = state.Policy{Policy: restored, From: state.SourceAPI, Applied: p.At}
	}
	settings := map[identity.Service]*policy.Mode{}
	for key, mode := range was.Modes {
		s, err := state.ParseKey(key)
		if err != nil {
			return nil, fmt.Errorf("history: %w", err)
		}
		settings[s] = mode
	}
	p.Modes = p.Modes.Edit(settings)
	p.Result.Warnings = slices.Concat(p.Result.Warnings, was.Warnings, left)
	return left, nil
}

// Undo plans the reversal of generation n, except for what has changed again since. Modes that the emergency switch
// has covered in the meantime are reverted under it.
func (l Log) Undo(p *change.Plan, n uint64) error {
	g, err := l.find(n)
	if err != nil {
		return err
	}
	undo := Generation{Number: n}
	covered := map[identity.Service]*policy.Mode{}
	undo.Changes = slices.DeleteFunc(slices.Clone(g.Changes), func(c PolicyChange) bool { return !stillApplies(c, p.Before) })
	for _, c := range g.Modes {
		switch s, err := state.ParseKey(c.Service); {
		case err != nil:
		case state.EqualModes(p.Modes.Setting(s), c.After):
			undo.Modes = append(undo.Modes, c)
		case state.EqualModes(p.Modes.Underlying(s), c.After):
			covered[s] = c.Before
		}
	}
	var was Past
	if err := was.revert(&undo); err != nil {
		return err
	}
	if _, err = l.Restore(p, &was); len(covered) > 0 {
		p.Modes = p.Modes.Rewrite(covered)
	}
	return err
}

// stillApplies reports whether a policy is as a change left it.
func stillApplies(c PolicyChange, now *state.Policies) bool {
	ref, err := state.ParsePolicyRef(c.Slot)
	h, exists := now.ByRef[ref]
	if c.After == nil || !exists {
		return err == nil && c.After == nil && !exists
	}
	return h.From == c.After.From && HashOf(h.Text) == c.After.Text
}
