package protect

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/internal/model/impact"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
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
		if r.terminal != nil { // without one, a run that is not confirmed shows its whole plan
			steps = r.WithoutDependents(b, rest)
		}
	}
	return nil
}

func (r *run) takeBatch(ctx context.Context, b rollout.Batch) error {
	c := r.describe(b)
	r.changes = append(r.changes, c)
	if confirmed, err := r.confirm(b, c); !confirmed || err != nil {
		return err
	}
	return r.carryOut(ctx, b, c)
}

// showPart prints a part of the result at once, unless the output is JSON or YAML.
func showPart[R any](r *run, part R, print func(cli.View, R)) error {
	if !r.env.PrintsText() {
		return nil
	}
	return cli.RenderPart(r.env, r.env.Out, part, print)
}

// carryOut applies or writes a batch that is confirmed.
func (r *run) carryOut(ctx context.Context, b rollout.Batch, c *Change) (err error) {
	if r.Opts.Out != "" {
		err := r.writeAll(ctx, b.Steps, &c.Outcome)
		return cmp.Or(err, showPart(r, c.Outcome, printOutcome))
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

	b.Request.Message += ": " + c.Title
	if len(b.Request.Message) > change.MaxMessage {
		b.Request.Message = strings.ToValidUTF8(b.Request.Message[:change.MaxMessage], "")
	}
	b.Request.Token = p.Token // it covers the time after this check
	if err := r.apply(ctx, b, &c.Outcome); err != nil {
		return err
	}
	if err := showPart(r, c.Outcome, printOutcome); err != nil || len(c.Outcome.Advice) == 0 {
		return err // without a way back, no rule has changed
	}
	r.changed = true
	return r.awaitActive(ctx, b.Steps)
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
		return cli.Refused("the change would now %s"+again, impact.Describe(unintended[0], r.Facts.Words.End))
	}

	shown := cli.EffectLines(r.env.Platform(), permissionsOf(b.Preview.Effect))
	for _, line := range cli.EffectLines(r.env.Platform(), permissionsOf(p.Effect)) {
		if !slices.Contains(shown, line) && b.Steps[0].Action != rollout.StartTrial { // a trial is open toward any new workload
			return cli.Refused("the change now has another effect (it allows %s)"+again, line.Text)
		}
	}
	return nil
}

// permissionsOf returns the gains of an effect without the answers of their other ends, which earlier steps may have changed.
func permissionsOf(e *api.Effect) *api.Effect {
	gains := gainsOf(e)
	for i := range gains.Changes {
		gains.Changes[i].DeniedByPeer = ""
	}
	return gains
}

// apply sends a batch as one change.
func (r *run) apply(ctx context.Context, b rollout.Batch, outcome *Outcome) error {
	result, err := r.env.Apply(ctx, b.Request)
	var refusal *api.Error
	step := b.Steps[0]
	needsPatch := errors.As(err, &refusal) && refusal.Patch != ""
	removesPermissions := step.Action == rollout.Narrow || step.Action == rollout.Prune
	if needsPatch && removesPermissions {
		step.Patch = refusal.Patch
		outcome.Refusal, outcome.YAML = r.env.Platform().Invoked(refusal.Message), refusal.Patch
		r.Report.Waitf("", "the change of %s waits until its patch is applied where the policies are defined", r.policyNames(step.Change.Docs))
		return nil
	}
	if err != nil {
		return err
	}

	outcome.State = rollout.Recorded
	for _, step := range b.Steps {
		r.Advance(step)
		if step.State == rollout.Applied {
			outcome.State = rollout.Applied
		}
	}
	if b.Request.Do == api.DoDelete { // the policies had no effect, so there is nothing to undo
		return nil
	}

	for _, step := range b.Steps {
		step.Undo = result.Undo
	}
	r.noteAccepted(ctx, b.Steps[0].Change.Accepts)
	outcome.Advice = r.env.UndoAdvice(result)
	if len(outcome.Advice) == 0 { // the daemon is older, or the change could not be recorded
		outcome.Advice = r.invokedAdvice(rollout.Inspect("bulkhead policy history").Advice)
	}
	return nil
}
