package desired

import (
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
)

// planUndo reverts one generation. While a change awaits confirmation, only that one can be undone.
func (st *State) planUndo(r api.ApplyRequest, o change.Options) (*Plan, error) {
	if r.Change >= policyhistory.FirstObjectChange {
		return nil, api.Errorf(api.NotFound, "change %d is not a generation of this node; "+
			"changes of Kubernetes objects are reverted by: kubectl bulkhead undo", r.Change)
	}
	pending, err := st.pending.Declined(&r, st.policyHistory())
	if err != nil {
		return nil, err
	}
	if pending != nil {
		r.Change = pending.Generation
	}
	if err := st.policyHistory().CheckSeparate(r.Change, false); err != nil {
		return nil, err
	}
	var target *policyhistory.Target
	if r.Change == 0 && r.Scope != "" {
		target, err = st.policyHistory().LatestIn(r.Scope, st.Snapshot().At(st.index.View()))
	} else {
		target, err = st.policyHistory().Target(r.Change)
	}
	if err != nil {
		return nil, err
	}
	if !o.Probe {
		target.Try = st.TryUndo
	}

	var p *Plan
	reversal := &api.Reversal{Change: target.Row()}
	if pending != nil {
		p, err = st.planDecline(pending, policyhistory.CauseDeclined)
	} else {
		p = st.newPlan(policyhistory.UndoCause(target.Number))
		p.Reverted = []policyhistory.Identity{target.Identity()}
		p.Result.Undone = target.Number
		reversal.Edits, err = target.Undo(&p.Plan)
	}
	p.Reversal = reversal
	return p, err
}

// TryUndo returns the error with which the undo of a generation would be refused. It takes no lock.
func (st *State) TryUndo(n uint64) error {
	o := st.PlanOptions()
	o.Preview, o.Probe = true, true
	_, err := st.planRequest(api.ApplyRequest{Do: api.DoUndo, Change: n}, *o)
	return err
}

// Identify returns the identity of a change, which is zero if the change is not known.
func (st *State) Identify(n uint64) policyhistory.Identity { return st.policyHistory().Identify(n) }
