package desired

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
)

func (st *State) policyHistory() policyhistory.Log { return policyhistory.Log{Storage: st.store} }

// PolicyHistory lists the generations that are kept, newest first. [api.WithNamespace] limits them.
func (st *State) PolicyHistory(ctx context.Context, limit int) ([]api.Generation, error) {
	if name := api.NamespaceOf(ctx); name != "" {
		return st.policyHistory().ListIn(name, st.Snapshot().At(st.index.View()), limit)
	}
	return st.policyHistory().List(limit)
}

// Generation returns one generation with its changes.
func (st *State) Generation(_ context.Context, n uint64) (api.Generation, error) {
	return st.policyHistory().Show(n)
}

// planRollback restores the state after a generation. Without a number it reverts the pending or the newest
// generation.
func (st *State) planRollback(r api.ApplyRequest) (*Plan, error) {
	pending, err := st.pending.Declined(&r, st.policyHistory())
	if err != nil {
		return nil, err
	}
	if pending != nil {
		return st.planDecline(pending, policyhistory.CauseDeclined)
	}
	if r.Generation != nil {
		if err := st.policyHistory().CheckSeparate(*r.Generation, true); err != nil {
			return nil, err
		}
	}
	p := st.newPlan("")
	past, err := st.policyHistory().Rollback(r.Generation)
	if err != nil {
		return nil, err
	}
	p.Cause = fmt.Sprintf("%s to %d", policyhistory.CauseRollback, past.Generation)
	p.Reverted = past.Reverted
	p.decides = past.Decides
	inFiles, err := st.policyHistory().Restore(&p.Plan, past)
	if len(inFiles) > 0 && !r.KeepFiles {
		return nil, api.Errorf(api.Conflict, "%s; policies in policyDir are defined by their files: "+
			"edit the files, or use --keep-files to leave them unchanged",
			strings.Join(inFiles[:min(3, len(inFiles))], "; "))
	}
	return p, err
}

// StateAt reconstructs the desired state at a time, without quarantines and with the current Kubernetes objects. The
// notes name what is no longer known.
func (st *State) StateAt(at time.Time) (then *Snapshot, notes []string, err error) {
	p := st.newPlan("")
	past, err := st.policyHistory().At(at)
	if err != nil {
		return nil, nil, err
	}
	if _, err := st.policyHistory().Restore(&p.Plan, past); err != nil {
		return nil, nil, err
	}
	notes = p.Result.Warnings
	if err := p.finish(); err != nil {
		return nil, nil, err
	}
	then = p.Base().WithoutQuarantines()
	then.Modes = p.Modes
	then.Generation = past.Generation
	then.Policies, err = p.After.At(at)
	return then, notes, err
}
