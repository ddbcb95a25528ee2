package desired

import (
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/history"
)

// planUndo reverts one generation. While a change awaits confirmation, only that one can be undone.
func (st *State) planUndo(r api.ApplyRequest) (*Plan, error) {
	if r.Change >= history.FirstObjectChange {
		return nil, api.Errorf(api.NotFound, "change %d is not a generation of this node; "+
			"changes of Kubernetes objects are reverted by: kubectl bulkhead undo", r.Change)
	}
	pending, err := st.pending.Declined(&r, st.history())
	if err != nil {
		return nil, err
	}
	if pending != nil {
		r.Change = pending.Generation
	}
	target, err := st.history().Target(r.Change)
	if err != nil {
		return nil, err
	}

	var p *Plan
	reversal := &api.Reversal{Change: target.Row()}
	if pending != nil {
		p, err = st.planDecline(pending, history.CauseDeclined)
	} else {
		p = st.newPlan(history.UndoCause(target.Number))
		p.reverts = true
		p.Result.Undone = target.Number
		reversal.Edits, err = target.Undo(&p.Plan)
	}
	p.Reversal = reversal
	return p, err
}

// ChangeID returns the [history.Log.ID] of a change.
func (st *State) ChangeID(n uint64) string { return st.history().ID(n) }

// ChangeTime returns the [history.Log.Time] of a change.
func (st *State) ChangeTime(n uint64) time.Time { return st.history().Time(n) }
