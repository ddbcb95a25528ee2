package policyhistory

import (
	"cmp"
	"fmt"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Causes of the generations that revert others.
const (
	CauseRollback = "rollback"
	CauseUndo     = "undo"
	CauseDeclined = "not wanted"
	CauseDeadline = "not confirmed"
)

// Past is an earlier state, as far as it differs from the present one. The zero value is the present.
type Past struct {
	Generation uint64                  // the last generation that this state includes
	Modes      map[string]*policy.Mode // by [ModeChange.Service]
	Warnings   []string
	Reverted   []Identity // the generations that it lacks
	Numbers    []uint64   // of those generations
	Decides    bool       // one of them consists only of review decisions

	policies map[state.PolicyRef]*PolicyState // a nil value means that the policy did not exist
}

// revert reverts one generation.
func (past *Past) revert(g *Generation) error {
	if past.Modes == nil {
		past.Modes = map[string]*policy.Mode{}
		past.policies = map[state.PolicyRef]*PolicyState{}
	}
	past.Reverted = append(past.Reverted, g.Identity())
	past.Numbers = append(past.Numbers, g.Number)
	past.Decides = past.Decides || (len(g.Changes)+len(g.Modes) == 0 && !g.Reverts)
	for _, c := range g.Changes {
		ref, err := state.ParsePolicyRef(c.Slot)
		if err != nil {
			return fmt.Errorf("history, generation %d: %w", g.Number, err)
		}
		past.policies[ref] = c.Before
	}
	for _, m := range g.Modes {
		past.Modes[m.Service] = m.Before
	}
	return nil
}

// After returns the state after generation n.
func (l Log) After(n uint64) (*Past, error) {
	if err := l.reaches(n); err != nil {
		return nil, err
	}
	past := &Past{Generation: n}
	var revertErr error
	err := l.Generations(func(g Generation) bool {
		if g.Number <= n {
			return false
		}
		revertErr = past.revert(&g)
		return revertErr == nil
	})
	return past, cmp.Or(err, revertErr)
}

// Rollback returns the state that a rollback restores: that after generation n or, without n, before the latest.
func (l Log) Rollback(n *uint64) (*Past, error) {
	if n != nil {
		return l.After(*n)
	}
	last, err := l.Latest(func(*Generation) bool { return true })
	switch {
	case err != nil:
		return nil, err
	case last == nil && l.Since != 0:
		return nil, api.Errorf(api.NotFound, "nothing has changed since the daemon started; "+
			"apply the earlier manifests, or name a generation from: bulkhead policy history")
	case last == nil:
		return nil, api.Errorf(api.NotFound, "nothing was ever changed: there is nothing to roll back")
	}
	past := &Past{Generation: last.Number - 1}
	if last.Reverts || legacyReverts(last.Cause) {
		past.Warnings = []string{fmt.Sprintf("generation %d was itself a rollback (%s), so this restores the change that it reverted; "+
			"to go further back, specify a generation from bulkhead policy history", last.Number, last.Cause)}
	}
	return past, past.revert(last)
}

// At returns the state at a time, or the oldest one that is kept.
func (l Log) At(at time.Time) (*Past, error) {
	var beforeOldest uint64 // the predecessor of the oldest generation visited
	var oldestTime time.Time
	g, err := l.Latest(func(g *Generation) bool {
		beforeOldest = g.Number - 1
		oldestTime = g.Time
		return !g.Time.After(at)
	})
	if err != nil {
		return nil, err
	}
	if g != nil {
		return l.After(g.Number)
	}
	// Every stored generation is later, so revert all of them. Warn that older policy history is missing, unless this leads back to
	// generation 0, the initial state.
	past, err := l.After(beforeOldest)
	if err == nil && beforeOldest > 0 {
		past.Warnings = []string{fmt.Sprintf("policies from before %s are no longer stored; using the oldest available, generation %d",
			oldestTime.UTC().Format(time.RFC3339), beforeOldest)}
	}
	return past, err
}

// textsOf returns the texts of an earlier state.
func (l Log) textsOf(past *Past) (map[Hash]string, error) {
	var hashes []Hash
	for _, version := range past.policies {
		if version != nil {
			hashes = append(hashes, version.Text)
		}
	}
	return l.Texts(hashes)
}
