package history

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
	CauseDeclined = "not wanted"
	CauseDeadline = "not confirmed"
)

// Past is an earlier state, as far as it differs from the present one. The zero value is the present.
type Past struct {
	Generation uint64                  // the last one that it includes
	Modes      map[string]*policy.Mode // by [ModeChange.Service]
	Warnings   []string

	policies map[state.PolicyRef]*PolicyState // nil: there was none
}

// revert reverts one generation.
func (was *Past) revert(g *Generation) error {
	if was.Modes == nil {
		was.Modes = map[string]*policy.Mode{}
		was.policies = map[state.PolicyRef]*PolicyState{}
	}
	for _, c := range g.Changes {
		ref, err := state.ParsePolicyRef(c.Slot)
		if err != nil {
			return fmt.Errorf("history, generation %d: %w", g.Number, err)
		}
		was.policies[ref] = c.Before
	}
	for _, m := range g.Modes {
		was.Modes[m.Service] = m.Before
	}
	return nil
}

// After returns the state after generation n.
func (l Log) After(n uint64) (*Past, error) {
	if err := l.reaches(n); err != nil {
		return nil, err
	}
	was := &Past{Generation: n}
	bad := error(nil)
	err := l.Generations(func(g Generation) bool {
		if g.Number > n {
			bad = was.revert(&g)
		}
		return g.Number > n && bad == nil
	})
	return was, cmp.Or(err, bad)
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
		return nil, api.Errorf(api.NotFound, "nothing has changed since the daemon started; apply the earlier manifests, or name a generation from: bulkhead policy history")
	case last == nil:
		return nil, api.Errorf(api.NotFound, "nothing was ever changed: there is nothing to roll back")
	}
	was := &Past{Generation: last.Number - 1}
	if last.Reverts || legacyReverts(last.Cause) {
		was.Warnings = []string{fmt.Sprintf("generation %d was itself a rollback (%s), so this restores the change that it reverted; to go further back, specify a generation from bulkhead policy history", last.Number, last.Cause)}
	}
	return was, was.revert(last)
}

// At returns the state at a time, or the oldest one that is kept.
func (l Log) At(at time.Time) (*Past, error) {
	var n uint64
	var oldest time.Time
	g, err := l.Latest(func(g *Generation) bool {
		n = g.Number - 1
		oldest = g.Time
		return !g.Time.After(at)
	})
	if err != nil {
		return nil, err
	}
	if g != nil {
		return l.After(g.Number)
	}
	was, err := l.After(n)
	if err == nil && n > 0 {
		was.Warnings = []string{fmt.Sprintf("policies from before %s are no longer stored; using the oldest available, generation %d", oldest.UTC().Format(time.RFC3339), n)}
	}
	return was, err
}

// textsOf returns the texts of an earlier state.
func (l Log) textsOf(was *Past) (map[Hash]string, error) {
	var hashes []Hash
	for _, then := range was.policies {
		if then != nil {
			hashes = append(hashes, then.Text)
		}
	}
	return l.Texts(hashes)
}
