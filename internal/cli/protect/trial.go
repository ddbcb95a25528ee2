package protect

import (
	"context"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
)

// startTrial lets the named services make new calls for a limited time. It takes no other step, because the services
// may not exist yet.
func (r *run) startTrial(ctx context.Context) error {
	if err := r.load(ctx, false); err != nil {
		return err
	}
	step, err := r.TrialStep(time.Now().Add(r.Opts.Trial).Truncate(time.Second))
	if err != nil {
		return err
	}
	r.Report.Steps = append(r.Report.Steps, step)
	if err := r.take(ctx, r.Report.Steps); err != nil {
		return err
	}
	r.Report.Done = step.State == rollout.Applied
	switch {
	case step.State != rollout.Planned:
		r.setNext(r.Facts.Protecting(step.Services))
	case r.terminal == nil:
		r.setNext(r.Facts.Suggest(advice.Open, r.Command().Option("--trial", r.Opts.Trial.String()).Yes(), step.Services...))
	}
	return nil
}
