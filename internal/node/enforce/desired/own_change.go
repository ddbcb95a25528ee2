package desired

import (
	"context"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/impact"
)

// OwnChange is a change that the daemon makes of its own accord, and that must pass the same judge as a user's.
type OwnChange struct {
	Cause  string
	Edit   func(*Plan) error // it is called more than once, and may return [ErrSkip]
	Intent impact.Intent
	DryRun bool // only judge it
}

// ApplyJudged applies an [OwnChange] unless it has unintended consequences, which it returns. It queries all nodes, so it
// can take seconds, and the caller must hold no lock.
type ApplyJudged func(context.Context, OwnChange) (unintended []api.Consequence, err error)

// PlanOwn returns the plan of a change, with the checks that a request gets. It takes no lock.
func (st *State) PlanOwn(c OwnChange) (*Plan, error) {
	p := st.newPlan(c.Cause)
	if err := c.Edit(p); err != nil {
		return nil, err
	}
	if err := p.finish(); err != nil {
		return nil, err
	}
	if p.Exhausts != nil {
		return nil, p.Exhausts
	}
	if err := st.checkExpiries(p); err != nil {
		return nil, err
	}
	return p, st.Signing.allow(p)
}

// ApplyOwn plans a change under the lock, and applies it if admits accepts the plan.
func (st *State) ApplyOwn(ctx context.Context, c OwnChange, admits func(*Plan) bool) error {
	st.change.Lock()
	defer st.change.Unlock()
	p, err := st.PlanOwn(c)
	if err != nil || !admits(p) {
		return err
	}
	_, err = st.commitAndApply(ctx, p)
	return err
}
