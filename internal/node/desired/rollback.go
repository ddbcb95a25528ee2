package desired

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// planRollback restores the state after a generation. Without a number it reverts the pending or the newest
// generation.
func (st *State) planRollback(r api.ApplyRequest) (*Plan, error) {
	pending := st.pending.Load()
	if r.Pending != 0 && (pending == nil || r.Pending != pending.Generation) {
		return nil, api.Errorf(api.Conflict, "%v; nothing was undone", st.nothingToConfirm(r.Pending, pending))
	}
	if pending != nil && (r.Generation == nil || *r.Generation+1 == pending.Generation) {
		return st.planUndo(pending, causeRefused)
	}
	newest := st.Snapshot().Generation
	switch {
	case pending != nil:
		return nil, pendingError(pending)
	case r.Generation != nil:
		newest = *r.Generation
	case newest == 0:
		return nil, api.Errorf(api.NotFound, "nothing was ever changed: there is nothing to roll back")
	default:
		newest--
	}
	warning := ""
	if r.Generation == nil {
		last, err := st.stored(newest + 1)
		isUndo := func(cause string) bool { return err == nil && strings.HasPrefix(last.Cause, cause) }
		if slices.ContainsFunc([]string{causeRollback, causeRefused, causeDeadline}, isUndo) {
			warning = fmt.Sprintf("generation %d was itself a rollback (%s), so this restores the change that it reverted; to go further back, specify a generation from bulkhead policy history", last.Number, last.Cause)
		}
	}
	was, err := st.stateAfter(newest)
	if err != nil {
		return nil, err
	}
	p := st.newPlan(fmt.Sprintf("%s to %d", causeRollback, newest))
	left, err := st.restorePast(p, was)
	if err != nil {
		return nil, err
	}
	if len(left) > 0 && !r.KeepFiles {
		return nil, api.Errorf(api.Conflict, "%s; policies in policyDir are defined by their files: edit the files, or use --keep-files to leave them unchanged",
			strings.Join(left[:min(3, len(left))], "; "))
	}
	if warning != "" {
		p.Result.Warnings = append(p.Result.Warnings, warning)
	}
	p.Result.Warnings = append(p.Result.Warnings, left...)
	return p, nil
}

// planUndo reverts one unconfirmed generation and keeps later changes of files and modes.
func (st *State) planUndo(pending *store.Pending, cause string) (*Plan, error) {
	g, err := st.stored(pending.Generation)
	if err != nil {
		return nil, err
	}
	p := st.newPlan(fmt.Sprintf("%s: generation %d", cause, pending.Generation))
	was := &past{policies: map[store.PolicyRef]*store.PolicyState{}, own: map[identity.Service]*policy.Mode{}}
	undo := *g
	undo.Changes = slices.DeleteFunc(slices.Clone(g.Changes), func(c store.PolicyChange) bool { return !p.policyUnchanged(c) })
	undo.Modes = slices.DeleteFunc(slices.Clone(g.Modes), func(m store.ModeChange) bool { return !p.modeUnchanged(m) })
	covered := coveredUndo(p.Modes, g)
	if err := was.takeBack(&undo); err != nil {
		return nil, err
	}
	left, err := st.restorePast(p, was)
	p.Result.Warnings = append(p.Result.Warnings, left...)
	if len(covered) > 0 {
		p.Modes = p.Modes.Rewrite(covered)
	}
	var none *store.Pending
	p.Change.Pending, p.Change.Settled = &none, map[uint64]string{pending.Generation: store.StateRolledBack}
	return p, err
}

// policyUnchanged reports whether a policy is still as a generation made it.
func (p *Plan) policyUnchanged(c store.PolicyChange) bool {
	s, err := store.ParsePolicyRef(c.Slot)
	if err != nil {
		return false
	}
	h, held := p.Wanted[s]
	if c.After == nil || !held {
		return c.After == nil && !held
	}
	return h.From == c.After.From && store.HashOf(h.Text) == c.After.Text
}

// modeUnchanged reports whether a mode is still as a generation made it.
func (p *Plan) modeUnchanged(m store.ModeChange) bool {
	if m.Service == AllServices {
		return state.EqualModes(p.Modes.Setting(state.All), m.After)
	}
	s, err := identity.ParseService(m.Service)
	return err == nil && state.EqualModes(p.Modes.OwnOf(s), m.After)
}

// restorePast fills a plan with an earlier state. It returns the policies that only a file in policyDir can restore.
func (st *State) restorePast(p *Plan, was *past) (left []string, err error) {
	var texts []store.Hash
	for _, s := range slices.SortedFunc(maps.Keys(was.policies), store.ComparePolicyRefs) {
		then := was.policies[s]
		now, held := p.Wanted[s]
		switch {
		case then == nil && !held, then != nil && held && store.HashOf(now.Text) == then.Text:
			delete(was.policies, s)
		case held && now.From != store.SourceAPI:
			left = append(left, fmt.Sprintf("%s was different, and %s manages it", s, now.From))
			delete(was.policies, s)
		case then != nil && then.From != store.SourceAPI:
			left = append(left, fmt.Sprintf("%s was managed by %s, which no longer contains it", s, then.From))
			delete(was.policies, s)
		case then != nil:
			texts = append(texts, then.Text)
		}
	}
	known, err := st.store.Texts(texts)
	if err != nil {
		return nil, err
	}
	for s, then := range was.policies {
		if then == nil {
			delete(p.Wanted, s)
			continue
		}
		restored, err := parseStored(s, then.File, known[then.Text])
		if err != nil {
			return nil, fmt.Errorf("history: %w", err)
		}
		p.Wanted[s] = Policy{Policy: restored, From: store.SourceAPI, Applied: p.At}
	}
	p.Modes = was.applyTo(p.Modes)
	return left, nil
}
