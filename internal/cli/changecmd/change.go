package changecmd

import (
	"context"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
)

// Change implements the steps that all commands that change policies share: preview, prompt, apply, report, and confirm
// if required.
type Change struct {
	Request  api.ApplyRequest
	DryRun   bool
	Yes      bool
	urgent   bool          // apply the change without a preview
	within   time.Duration // 0 if the change needs no confirmation
	wait     time.Duration // 0 means not to wait for other nodes
	mode     string        // that the command "mode" sets; empty for other commands
	members  []string      // the services of the application whose mode it sets
	removals bool          // also prompt before removing policies

	EffectShown bool // the caller has printed the change in permissions
}

// Flags adds the flags that all such commands have.
func (c *Change) Flags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.BoolVar(&c.DryRun, "dry-run", false, "preview the change without applying it")
	f.BoolVar(&c.Yes, "yes", false, "do not prompt for confirmation")
	f.DurationVar(&c.within, "confirm-within", 0, "roll back after this time (1s to 24h) unless confirmed")
	f.DurationVar(&c.wait, "wait", 0, "wait this long for the change to be active on all nodes, and list those that lack it (at most 10m)")
	f.Lookup("wait").NoOptDefVal = "30s"
	f.StringVarP(&c.Request.Message, "message", "m", "", "reason to record in the policy history and the audit log")
}

// Run performs the change for a command of another package.
func (c *Change) Run(cmd *cobra.Command, env *cli.Env) error { return (&app{env}).run(cmd, c) }

// Await waits after Run until the nodes of the services in an effect have confirmed their rules, unless a flag has made
// Run wait already.
func (c *Change) Await(ctx context.Context, env *cli.Env, effect *api.Effect) error {
	a := &app{env}
	if affected := a.affectedBy(ctx, api.Preview{Effect: effect}); affected != nil && c.within+c.wait == 0 {
		return a.awaitServices(ctx, affected)
	}
	return nil
}

// run performs the change.
func (a *app) run(cmd *cobra.Command, c *Change) error {
	if err := c.setDurations(cmd); err != nil {
		return err
	}
	var preview api.Preview
	var err error
	if !c.urgent {
		preview, err = a.Client().Preview(cmd.Context(), c.Request)
	}
	guarded := c.guarded()
	if err != nil && (c.DryRun || guarded) { // a failed preview must not block an urgent change
		return err
	}
	previewed, unintended := a.judge(c, preview)
	if c.DryRun {
		return a.printDryRun(previewed)
	}
	question := c.question(a.Env, preview, unintended, "this")
	review := c.reviewOf(previewed, question != "")

	// An unguarded change may be urgent, and shows only the warnings that its result lacks.
	reviewsFirst := guarded || review.Prompted
	if reviewsFirst {
		if err := a.review(review, question); err != nil {
			return err
		}
	}
	result, err := a.Client().Apply(cmd.Context(), c.Request)
	if err != nil {
		return err
	}
	if !reviewsFirst {
		review.Preview.Warnings = slices.DeleteFunc(review.Preview.Warnings, func(w string) bool { return slices.Contains(result.Warnings, w) })
		_ = a.review(review, "") // the change is applied, so its result must follow
	}

	applied := a.applied(result, review)
	within := confirmWait
	if c.within+c.wait > 0 { // --wait has waited, and a prompt for confirmation must not be delayed
		within = 0
	}
	applied.Done = a.markUnconfirmed(cmd.Context(), review.Preview.Effect, within) && applied.Done
	if c.Request.Do == api.DoLift {
		applied.Lifted = true
		a.addWaived(cmd.Context(), &applied)
	}
	if err := cli.Render(a.Env, applied, PrintApplied); err != nil {
		return err
	}
	return a.finish(cmd, applied)
}

func (a *app) printDryRun(p Previewed) error {
	if err := a.review(Review{Preview: Previewed{SideEffects: p.SideEffects}}, ""); err != nil {
		return err
	}
	return cli.Render(a.Env, p, func(v cli.View, p Previewed) { cli.PrintPreview(v, p.Preview) })
}

// reviewOf selects the parts of a preview that the output of a change shows.
func (c *Change) reviewOf(p Previewed, prompted bool) Review {
	shown := api.Preview{
		Created: p.Created, Changed: p.Changed, Removed: p.Removed, Modes: p.Modes, DisplayModes: p.DisplayModes,
		Breaks: p.Breaks, Opens: p.Opens, Warnings: p.Warnings, Risks: p.Risks, Incomplete: p.Incomplete,
	}
	if !c.EffectShown {
		shown.Effect = p.Effect
	}
	if c.guarded() && !prompted {
		shown.Denies = p.Denies
	}
	return Review{Previewed{shown, p.SideEffects}, prompted}
}

// review prints a review on stderr, so that the output of -o json stays valid. It then asks a question, unless that is empty.
func (a *app) review(r Review, question string) error {
	a.Propose(r.Preview)
	if err := cli.RenderPart(a.Env, a.Err, r, PrintReview); err != nil || question == "" {
		return err
	}
	return a.Confirm(question)
}

// applied builds the result of a change.
func (a *app) applied(r api.ApplyResult, review Review) Applied {
	out := Applied{ApplyResult: r, Review: review, Done: len(cli.Laggards(r.Nodes)) == 0 && r.Pending == nil}
	out.Undo = a.Platform().Invoked(r.Undo)
	switch {
	case r.Pending == nil:
		out.Advice = a.UndoAdvice(r)
	case !r.Kubernetes: // there, only this process can confirm it
		out.Advice = []advice.Advice{{Command: a.Platform().Invoked("bulkhead policy confirm"), Purpose: advice.Record, Change: r.Pending.Generation}}
	}
	if r.Emergency {
		out.Advice = append(out.Advice, a.liftAdvice())
	}
	return out
}

// setDurations validates --confirm-within and --wait, and copies them to the request.
func (c *Change) setDurations(cmd *cobra.Command) error {
	if c.within != 0 && (c.within < time.Second || c.within > 24*time.Hour) {
		return cli.Usage(cmd, "--confirm-within %v: want 1s to 24h", c.within)
	}
	if c.wait < 0 || c.wait > 10*time.Minute {
		return cli.Usage(cmd, "--wait %v: want at most 10m", c.wait)
	}
	if c.wait > 0 {
		c.Request.Wait = c.wait.String()
	}
	if c.within > 0 {
		c.Request.ConfirmWithin = c.within.String()
	}
	return nil
}

// finish prompts for the confirmation of an applied change if that is required, and checks that the change is active.
func (a *app) finish(cmd *cobra.Command, r Applied) error {
	if r.Pending != nil {
		if err := a.promptToKeep(cmd, r); err != nil {
			return err
		}
	}
	if err := a.CheckActive(r.ApplyResult); err != nil {
		return err
	}
	return a.reportFailedWorkloads(cmd.Context())
}

func (a *app) warn(warnings []string) { cli.PrintWarnings(a.View(a.Err), warnings) }
