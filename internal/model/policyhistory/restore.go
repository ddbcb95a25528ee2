package policyhistory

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
func (l Log) Restore(p *change.Plan, past *Past) (unrestored []string, err error) {
	if unrestored, err = l.restorePolicies(p, past); err != nil {
		return nil, err
	}
	settings := map[identity.Service]*policy.Mode{}
	for key, mode := range past.Modes {
		s, err := state.ParseKey(key)
		if err != nil {
			return nil, fmt.Errorf("history: %w", err)
		}
		settings[s] = mode
	}
	p.Modes = p.Modes.Edit(settings)
	p.Result.Warnings = slices.Concat(p.Result.Warnings, past.Warnings, unrestored)
	return unrestored, nil
}

// restorePolicies is the part of Restore for policies. It removes those from past whose earlier text is not needed.
func (l Log) restorePolicies(p *change.Plan, past *Past) (unrestored []string, err error) {
	for _, ref := range slices.SortedFunc(maps.Keys(past.policies), state.ComparePolicyRefs) {
		earlier := past.policies[ref]
		existed := earlier != nil
		current, exists := p.Wanted[ref]
		sameText := existed && exists && HashOf(current.Text) == earlier.Text
		stillAbsent := !existed && !exists
		switch {
		case sameText || stillAbsent: // there is nothing to restore
		case exists && current.From != state.SourceAPI:
			unrestored = append(unrestored, fmt.Sprintf("%s was different, and %s manages it", ref, current.From))
		case !existed:
			delete(p.Wanted, ref)
		case earlier.From != state.SourceAPI:
			unrestored = append(unrestored, fmt.Sprintf("%s was managed by %s, which no longer contains it", ref, earlier.From))
		default:
			continue // it is restored from its text below
		}
		delete(past.policies, ref)
	}
	texts, err := l.textsOf(past)
	if err != nil {
		return nil, err
	}
	for ref, earlier := range past.policies {
		restored, err := state.ParseStored(ref, earlier.File, texts[earlier.Text])
		if err != nil {
			return nil, fmt.Errorf("history: %w", err)
		}
		p.Wanted[ref] = state.Policy{Policy: restored, From: state.SourceAPI, Applied: p.At}
	}
	return unrestored, nil
}

// Decline plans the reversal of generation n, except for what has changed again since. If the emergency switch has
// overridden a mode in the meantime, the switch stays in effect, and the setting that it hides is reverted.
func (l Log) Decline(p *change.Plan, n uint64) error {
	g, err := l.find(n)
	if err != nil {
		return err
	}
	undo := Generation{Number: n}
	hiddenBySwitch := map[identity.Service]*policy.Mode{}
	for _, c := range g.Changes {
		if stillApplies(c, p.Before) {
			undo.Changes = append(undo.Changes, c)
		}
	}
	for _, c := range g.Modes {
		switch s, err := state.ParseKey(c.Service); {
		case err != nil: // the key names no service, so there is no setting to revert
		case state.EqualModes(p.Modes.Setting(s), c.After):
			undo.Modes = append(undo.Modes, c)
		case state.EqualModes(p.Modes.Underlying(s), c.After):
			hiddenBySwitch[s] = c.Before
		}
	}
	var past Past
	if err := past.revert(&undo); err != nil {
		return err
	}
	before := p.Modes
	_, err = l.Restore(p, &past)
	if len(hiddenBySwitch) > 0 {
		p.Modes = p.Modes.Rewrite(hiddenBySwitch)
	}
	p.Modes = withCovered(p.Modes, before, g.Modes)
	return err
}

// stillApplies reports whether a policy is as a change left it.
func stillApplies(c PolicyChange, now *state.Policies) bool {
	ref, err := state.ParsePolicyRef(c.Slot)
	current, exists := now.ByRef[ref]
	if c.After == nil {
		return err == nil && !exists
	}
	return exists && current.From == c.After.From && HashOf(current.Text) == c.After.Text
}
