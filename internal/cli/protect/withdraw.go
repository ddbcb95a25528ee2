package protect

import (
	"context"

	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
)

// withdrawRefused takes the step that removes the dormant rules of refused calls, and returns its part of the report. It
// precedes the planning of all other steps, which could put those rules into effect, or edit the same policies.
func (r *run) withdrawRefused(ctx context.Context) (rollout.Plan, error) {
	p, err := r.env.Withdrawal(ctx, r.Facts.Review.Held, r.Opts.Selects, r.Opts.Out)
	if err != nil || len(p.Edits) == 0 {
		return rollout.Plan{}, err
	}
	step, err := r.Withdrawal(ctx, p)
	if err != nil {
		return rollout.Plan{}, err
	}

	r.Report = rollout.NewReport()
	r.Report.Steps = []*rollout.Step{step}
	err = r.take(ctx, r.Report.Steps)
	taken := r.Report.Plan
	r.Report = rollout.NewReport()
	if err != nil {
		return taken, err
	}
	return taken, r.refresh(ctx)
}
