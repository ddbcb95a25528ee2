package protect

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/internal/model/impact"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/internal/text/terminal"
)

// take shows some steps, and applies or writes those that are confirmed: first all that block nothing, and then the others.
func (r *run) take(ctx context.Context, steps []*rollout.Step) error {
	for len(steps) > 0 {
		b, rest, err := r.NextBatch(ctx, steps)
		if err == nil && len(b.Steps) > 0 {
			err = r.takeBatch(ctx, b)
		}
		if err != nil {
			return err
		}
		steps = rest
	}
	return nil
}

func (r *run) takeBatch(ctx context.Context, b rollout.Batch) (err error) {
	r.printPlan(b)
	if !r.confirm(b) {
		return nil
	}
	if r.Opts.Out != "" {
		for _, step := range b.Steps {
			if err := r.write(ctx, step); err != nil {
				return err
			}
		}
		return nil
	}

	p := b.Preview
	if r.terminal != nil { // the user may have read for a long time
		if p, err = r.env.Preview(ctx, b.Request); err != nil {
			return err
		}
	}
	if err := r.checkUnchanged(ctx, b, p); err != nil {
		return err
	}

	b.Request.Message += ": " + r.title(b.Steps)
	if len(b.Request.Message) > change.MaxMessage {
		b.Request.Message = strings.ToValidUTF8(b.Request.Message[:change.MaxMessage], "")
	}
	b.Request.Token = p.Token // it covers the time after this check
	return r.apply(ctx, b)
}

// checkUnchanged returns an error if the traffic, the policies or the modes have changed in a way that the user has not
// seen with a batch. p is its latest preview.
func (r *run) checkUnchanged(ctx context.Context, b rollout.Batch, p api.Preview) error {
	const again = "; nothing was changed; run the command again"
	var now rollout.Facts
	if err := now.LoadPolicies(ctx, r.client); err != nil {
		return err
	}
	if now.Emergency && !r.Facts.Emergency {
		return errEmergency
	}
	for _, step := range b.Steps {
		if what := r.Outdated(step, &now); what != "" {
			return cli.Refused("%s was changed after the plan was made"+again, what)
		}
	}

	if unintended := r.UnintendedByAll(ctx, b.Steps, p); len(unintended) > 0 {
		return cli.Refused("the change would now %s"+again, impact.Describe(unintended[0], r.env.Show))
	}

	shown := cli.EffectLines(r.env.Platform(), gainsOf(b.Preview.Effect))
	for _, line := range cli.EffectLines(r.env.Platform(), gainsOf(p.Effect)) {
		if !slices.Contains(shown, line) && b.Steps[0].Action != rollout.StartTrial { // a trial is open toward any new workload
			return cli.Refused("the change now has another effect (it allows %s)"+again, line.Text)
		}
	}
	return nil
}

// apply sends a batch as one change.
func (r *run) apply(ctx context.Context, b rollout.Batch) error {
	result, err := r.env.Apply(ctx, b.Request)
	var refusal *api.Error
	if step := b.Steps[0]; errors.As(err, &refusal) && refusal.Patch != "" && (step.Action == rollout.Narrow || step.Action == rollout.Prune) {
		step.Patch = refusal.Patch
		r.out().Verbatim("", refusal.Message)
		r.paragraph()
		r.printYAML(step.Patch)
		r.Report.Waitf("", "the change of %s waits until its patch is applied where the policies are defined", policyNames(step.Change.Docs))
		return nil
	}
	if err != nil {
		return err
	}

	for _, step := range b.Steps {
		r.Advance(step)
	}
	r.taken = append(r.taken, b.Steps...)
	if b.Request.Do == api.DoDelete { // the policies had no effect, so there is nothing to undo
		r.out().Prose("Done.")
		return nil
	}

	outcome := "This is recorded, but it affects no call."
	for _, step := range b.Steps {
		if step.Undo = result.Undo; step.State == rollout.Applied {
			outcome = "Done."
		}
	}
	if result.Undo == "" { // the daemon is older, or the change could not be recorded
		r.out().Prose("%s To revert this change, see: %s", outcome, terminal.Verbatim("bulkhead policy history"))
	} else {
		r.out().Prose("%s To revert this change: %s", outcome, terminal.Verbatim(result.Undo))
	}
	r.printAccepts(b.Steps[0].Change)
	r.changed = true
	return r.awaitActive(ctx, b.Steps)
}
