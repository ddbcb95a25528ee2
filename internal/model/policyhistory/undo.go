package policyhistory

import (
	"errors"
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Undo plans the reversal of a change of the policies and modes that nodes store, and returns its edits of policies.
func (t *Target) Undo(p *change.Plan) (edits []api.PolicyText, err error) {
	moved := t.Moved(func(ref state.PolicyRef) string { return p.Wanted[ref].Text })
	for _, c := range slices.Concat(t.Changes, moved) {
		ref, err := state.ParsePolicyRef(c.Slot)
		if err != nil {
			return nil, fmt.Errorf("history, generation %d: %w", t.Number, err)
		}
		current := p.Wanted[ref]
		for _, version := range []*PolicyState{{From: current.From}, c.After, c.Before} {
			if version != nil && version.From != "" && version.From != state.SourceAPI {
				return nil, api.Errorf(api.Conflict, "change %d: %s is managed by %s; revert it there; nothing was changed",
					t.Number, ref, version.From)
			}
		}

		text, err := t.RevertPolicy(c, current.Text)
		switch {
		case err != nil:
			return nil, err
		case state.SameText(text, current.Text):
			continue
		case text == "":
			delete(p.Wanted, ref)
		default:
			file := current.Source
			if c.Before != nil {
				file = c.Before.File
			}
			restored, err := state.ParseStored(ref, file, text)
			if err != nil {
				return nil, fmt.Errorf("history: %w", err)
			}
			p.Wanted[ref] = state.Policy{Policy: restored, From: state.SourceAPI, Applied: p.At}
		}
		edits = append(edits, api.PolicyText{PolicyName: api.PolicyName(ref.Key), Before: current.Text, After: text})
	}
	p.Result.Warnings = append(p.Result.Warnings, t.Promotions()...)
	return edits, t.undoModes(p)
}

// RevertPolicy returns the current text of a policy without one of the target's changes. An empty text means that the
// policy does not exist.
func (t *Target) RevertPolicy(c PolicyChange, current string) (string, error) {
	// Every version is either the current one, or was stored when a change replaced it.
	textOf := func(version *PolicyState) (string, error) {
		if version.hash() == HashOf(current) {
			return current, nil
		}
		return t.textOf(version)
	}
	before, beforeErr := textOf(c.Before)
	after, afterErr := textOf(c.After)
	if err := errors.Join(beforeErr, afterErr); err != nil {
		return "", err
	}
	revert := func(onto string) (string, error) {
		if onto == after || onto == before { // the exact text keeps its signature, and need not be valid
			return before, nil
		}
		return policytext.Carry(after, before, onto)
	}

	text, err := revert(current)
	if !errors.Is(err, policytext.ErrConflict) {
		return text, err
	}

	// The conflict is with the change before which the undo still worked.
	works := func(version *PolicyState) bool {
		onto, err := textOf(version)
		if err == nil {
			_, err = revert(onto)
		}
		return err == nil
	}
	prevents := func(x PolicyChange) bool { return x.Slot == c.Slot && works(x.Before) && !works(x.After) }
	ref, _ := state.ParsePolicyRef(c.Slot) // the caller has found the policy by it
	return "", t.conflict(ref.String(), t.latest(func(g Generation) bool { return slices.ContainsFunc(g.Changes, prevents) }))
}

// textOf returns the text of a version that is no longer current.
func (t *Target) textOf(version *PolicyState) (string, error) {
	if text, known := t.supposed[version.hash()]; known || version.hash() == HashOf("") {
		return text, nil
	}
	texts, err := t.log.Texts([]Hash{version.Text})
	return texts[version.Text], err
}

// hash returns the hash of a version's text, which is empty if the policy does not exist.
func (s *PolicyState) hash() Hash {
	if s == nil {
		return HashOf("")
	}
	return s.Text
}

// latest returns the newest of the later changes that matches, or nil. A change and its undo cancel each other out.
func (t *Target) latest(matches func(Generation) bool) *Generation {
	undone := map[uint64]bool{}
	for _, g := range t.later {
		switch {
		case undone[g.Number]:
		case g.Undoes > t.Number:
			undone[g.Undoes] = true
		case matches(g):
			return &g
		}
	}
	return nil
}

// CheckMode returns an error if a later change has set a mode to a third value.
func (t *Target) CheckMode(c ModeChange, current *policy.Mode) error {
	if state.EqualModes(current, c.After) || state.EqualModes(current, c.Before) {
		return nil
	}
	sets := func(x ModeChange) bool { return x.Service == c.Service && state.EqualModes(x.After, current) }
	name, _, _ := Describe(c)
	return t.conflict("the "+name, t.latest(func(g Generation) bool { return slices.ContainsFunc(g.Modes, sets) }))
}

// undoModes is the part of Undo for modes. An emergency switch that was turned on later stays in effect, and the
// settings that it hides are reverted.
func (t *Target) undoModes(p *change.Plan) error {
	if len(t.Modes) == 0 {
		return nil
	}
	laterSwitch := t.latest(turnsSwitchOn)
	if turnsSwitchOn(t.Generation) && p.Modes.Switch != nil {
		if laterSwitch != nil {
			return t.conflict("the emergency switch", laterSwitch)
		}
		p.Modes = p.Modes.Lifted()
		return nil
	}

	read, write := p.Modes.Setting, p.Modes.Edit
	if p.Modes.Switch != nil && (laterSwitch != nil || p.Modes.Switch.Since.After(t.Time)) {
		read, write = p.Modes.Underlying, p.Modes.Rewrite
	}
	settings := map[identity.Service]*policy.Mode{}
	for _, c := range t.Modes {
		s, err := state.ParseKey(c.Service)
		if err != nil {
			return fmt.Errorf("history: %w", err)
		}
		if err := t.CheckMode(c, read(s)); err != nil {
			return err
		}
		settings[s] = c.Before
	}
	p.Modes = withCovered(write(settings), p.Modes, t.Modes)
	return nil
}

// withCovered completes the reversal of changes that were made under the emergency switch: their services get back the
// modes that it hid. Those stay hidden while a switch is on. before are the modes before the reversal.
func withCovered(reverted, before *state.Modes, changes []ModeChange) *state.Modes {
	covered := map[identity.Service]*policy.Mode{}
	for _, c := range changes {
		if s, err := state.ParseKey(c.Service); err == nil && c.Covered != nil && state.EqualModes(before.Underlying(s), c.After) {
			covered[s] = c.Covered
		}
	}
	if len(covered) == 0 {
		return reverted
	}
	return reverted.Rewrite(covered)
}

func turnsSwitchOn(g Generation) bool {
	return slices.ContainsFunc(g.Modes, func(c ModeChange) bool {
		return c.Service == state.AllServices && c.After != nil && *c.After == policy.Learn
	})
}
