package changecmd

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/folder"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/program"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// decide shows the patch for an intent, and applies or writes it.
func (a *app) decide(cmd *cobra.Command, d *decision) error {
	cmd.SetContext(api.WithReportsSince(cmd.Context(), time.Now()))
	_, err := a.CheckFolder(cmd.Context(), d.out, !d.Yes && !d.DryRun)
	if err != nil {
		return err
	}
	if d.intent.Folder, err = a.Folder(d.out); err != nil {
		return err
	}

	p, err := a.Patch(cmd.Context(), d.intent)
	if api.HasCode(err, api.NotFound) && len(d.intent.Subjects) > 0 { // a service can have a name like an ID
		return fmt.Errorf("%w\nto name a call instead, give CLIENT SERVER PORT", err)
	}
	if api.HasCode(err, api.BadRequest) && d.intent.Future {
		return fmt.Errorf("%w; a daemon up to v0.7.0 knows a future service only once it has a mode or a trial; then omit --future", err)
	}
	if err != nil {
		return err
	}
	o := Decided{Patch: p, DryRun: d.DryRun}
	if d.intent.Deny && len(p.Edits) > 0 {
		a.findBreaks(cmd.Context(), &d.intent, &o)
	}
	live, err := a.LiveDecisions(cmd.Context(), d.out, d.intent, p.Edits)
	if err != nil {
		return err
	}
	o.Edits = append(o.Edits, live...)

	refuses := d.intent.Deny && len(p.Edges) > 0
	switch achievesNothing := len(p.Obstacles) > 0 && len(p.Edits)+len(p.Learn) == 0 && !refuses; {
	case d.DryRun || achievesNothing:
	case d.out != "":
		err = a.writePatch(cmd.Context(), d, &o)
	default:
		err = a.applyPatch(cmd.Context(), d, &o)
	}
	if err != nil && o.Result == nil {
		a.Propose(o)
		if a.PrintsText() && !o.Prompted { // the notes may explain the failure
			_ = cli.RenderPart(a.Env, a.Out, o, PrintPatch)
		}
		return err
	}

	o.Active = err == nil && o.Result != nil
	if o.Active {
		a.markUnconfirmed(cmd.Context(), &o.Effect, 0)
	}
	if err == nil && len(o.Obstacles) > 0 {
		err = cli.Refused("%s", strings.Join(o.Obstacles, "\n"))
	}
	o.Done = err == nil && len(o.Pending) == 0 && !d.DryRun
	o.Summary = a.summary(o, d, err == nil)
	for i := range o.Advice {
		o.Advice[i].Command = a.Platform().Invoked(o.Advice[i].Command)
	}
	o.Advice = slices.Concat(o.Advice, o.afterwards)
	o.Commands = cli.Names(o.Commands, a.Platform().Invoked)
	return cmp.Or(cli.Render(a.Env, o, PrintDecided), err, cli.ExitIf(len(o.Pending) > 0, cli.ExitNotYet))
}

// findBreaks adds the observed calls that a patch denies. A failure is only noted, because a denial may be urgent.
func (a *app) findBreaks(ctx context.Context, intent *api.PatchRequest, o *Decided) {
	p, err := a.Client().Preview(ctx, change.PreviewOf(intent, &o.Patch))
	switch {
	case api.HasCode(err, api.Conflict):
		p.Incomplete = []string{"the edits cannot be previewed on the active policies"}
	case err != nil:
		p.Incomplete = []string{err.Error()}
	}
	for _, gap := range p.Incomplete {
		o.Notes = append(o.Notes, "it may break calls that are not listed: "+gap)
	}
	o.Breaks = p.Breaks
	o.Denies, _ = cli.Denials(p.Denies)
}

// writePatch edits the files of --out, and records the decision, so that "protect" does not ask again. It records no
// acceptance of a call that the active policies deny, which would let "protect" apply a rule that is not committed.
func (a *app) writePatch(ctx context.Context, d *decision, o *Decided) (err error) {
	if o.Written, err = folder.Write(d.out, o.Edits); err != nil {
		return err
	}
	o.RemovedFiles = removedFiles(o.Written)
	o.Delete = a.Deletion(ctx, o.Edits)
	o.afterwards = deletionAdvice(o.Delete)
	if err := a.FinishFolder(d.out); err != nil || len(o.Edges) == 0 {
		return err
	}

	// An alert stays open until the files are applied.
	r := api.ReviewRequest{Decision: "accept", Edges: &o.Edges}
	if d.intent.Deny {
		r.Decision, r.Unapplied = "refuse", len(o.Edits) > 0 && len(o.Obstacles) == 0
	} else {
		live := d.intent
		live.Folder = nil
		p, err := a.Patch(ctx, live)
		if err != nil {
			return err
		}
		if len(p.Effect.Changes)+len(p.Obstacles) > 0 {
			r.Decision = api.DecisionDraft
		}
	}

	ctx = context.WithoutCancel(ctx)                                                            // the files are written
	if _, err = a.RawClient().Decide(ctx, r); r.Unapplied && api.HasCode(err, api.BadRequest) { // the daemon is older
		r.Unapplied = false
		_, err = a.RawClient().Decide(ctx, r)
	}
	o.accepted = err == nil && r.Decision == "accept"

	lacksDrafts := r.Decision == api.DecisionDraft && api.HasCode(err, api.BadRequest)               // the daemon is older
	if err == nil || lacksDrafts || api.HasCode(err, api.NotFound) || api.HasCode(err, api.Denied) { // a reader may write files
		return nil
	}
	return fmt.Errorf("the files are written, but the decision is not recorded: %w", err)
}

// applyPatch applies a patch with its decisions, and verifies the result.
func (a *app) applyPatch(ctx context.Context, d *decision, o *Decided) error {
	unnamed := d.intent.Alert != "" && len(d.intent.Subjects) == 0
	d.intent.Subjects = o.Subjects // connections that join the alert from now on are not covered
	var err error
	if unnamed && !d.Yes && len(o.Edits)+len(o.Learn) > 0 {
		err = a.confirmPatch(ctx, d, o)
	} else {
		err = a.ConfirmReleases(o.Releases, d.Yes)
	}
	if err != nil {
		return err
	}

	var result api.ApplyResult
	apply := func(p api.Patch) (err error) {
		d.Request.Edits = p.Edits
		d.Request.Decisions = change.DecisionsOf(&d.intent, &p)
		result, err = a.Apply(ctx, d.Request)
		return err
	}
	if len(o.Edits)+len(o.Edges) == 0 { // at most an alert is answered, which is no change
		d.Request.Decisions = change.DecisionsOf(&d.intent, &o.Patch)
		if err := change.RecordDecisions(ctx, a.RawClient(), &d.Request, &result); !api.HasCode(err, api.Denied) { // a team cannot
			return err
		}
		return nil
	}
	if err := ApplyRebased(&o.Patch, apply, func() (api.Patch, error) { return a.Patch(ctx, d.intent) }); err != nil {
		return err
	}
	o.afterwards = a.UndoAdvice(result)
	result.Undo = a.Platform().Invoked(result.Undo)
	o.Result = &result
	o.Undo = result.Undo

	if err := a.verify(ctx, d, o); err != nil || len(o.Edits) == 0 {
		return err
	}
	return a.awaitServices(ctx, func(m api.ServiceMode) bool { return slices.Contains(o.Services, m.Service) })
}

// ApplyRebased applies a patch. If another client has edited one of its policies in the meantime, it computes the patch
// again, and applies that instead if it has the effect that was shown.
func ApplyRebased(p *api.Patch, apply func(api.Patch) error, compute func() (api.Patch, error)) error {
	const maxAttempts = 20
	for attempt := 1; ; attempt++ {
		err := apply(*p)
		if !api.HasCode(err, api.Conflict) || attempt == maxAttempts {
			return err
		}

		fresh, computeErr := compute()
		if computeErr != nil || reflect.DeepEqual(fresh.Edits, p.Edits) || !reflect.DeepEqual(fresh.Effect, p.Effect) {
			return err
		}
		*p = fresh
	}
}

// confirmPatch prompts, and then computes the patch again, so that it keeps what others have changed in the meantime.
func (a *app) confirmPatch(ctx context.Context, d *decision, o *Decided) error {
	o.Prompted = true
	question := "this decides all calls of alert " + d.intent.Alert
	if len(o.Releases) > 0 {
		question += ", and ends " + quote.Text(cli.QuarantineOf(a.Platform(), o.Releases))
	}
	if err := ask(a.Env, *o, PrintPatch, question); err != nil {
		return err
	}
	fresh, err := a.Patch(ctx, d.intent)
	if err == nil && (!reflect.DeepEqual(fresh.Effect, o.Effect) || !slices.Equal(fresh.Releases, o.Releases)) {
		return cli.Refused("another change has altered the effect; nothing was changed; run the command again")
	}
	fresh.Notes = o.Notes // they have been shown, and include those about the preview
	o.Patch = fresh
	return err
}

// verify asks for the patch again. Nothing may be left to do, whatever other clients have changed at the same time.
func (a *app) verify(ctx context.Context, d *decision, o *Decided) error {
	ended := !d.intent.Until.IsZero() && time.Until(d.intent.Until) < time.Second
	if len(o.Effect.Changes) == 0 || ended {
		return nil
	}

	rest, err := a.Patch(ctx, d.intent)
	switch {
	case d.intent.Alert != "" && api.HasCode(err, api.NotFound): // the alert has closed, because its connections pass
		return nil
	case err != nil:
		return fmt.Errorf("verify the change: %w", err)
	case len(rest.Effect.Changes) > 0:
		return cli.Refused("the change is stored, but the active policies do not have its effect; see: %s", advice.Inspecting("bulkhead status"))
	}
	o.Obstacles, o.Commands = rest.Obstacles, command.Merge(o.Commands, rest.Commands...)
	o.Advice = advice.Merge(o.Advice, rest.Advice...)
	return nil
}

// summary returns what the effect does not say about the result, or "".
func (a *app) summary(o Decided, d *decision, achieved bool) string {
	isTeam := a.Backend != nil && a.Backend.IsTeam()
	verdict, until := "allowed", d.intent.Until.Local().Format("2006-01-02 15:04:05 MST")
	if d.intent.Deny {
		verdict = "denied by policy"
	} else if isTeam { // it cannot read the policies of others
		verdict = "allowed by the policies of your namespace"
	}
	acceptsPrograms := !d.intent.Deny && d.out == "" && slices.Contains(d.intent.Subjects, program.Subject)
	onlyPrograms := acceptsPrograms && len(o.Edits)+len(o.Edges) == 0

	switch {
	case !achieved && d.intent.Deny && len(o.Edges) > 0 && o.Result != nil && len(o.Obstacles) > 0:
		return "The denial is recorded, so generated policies leave the call out."
	case !achieved:
		return ""
	case onlyPrograms && d.DryRun:
		return "This would accept programs that were not in the service's image. Nothing was changed (dry run)."
	case onlyPrograms:
		return "The service may now run programs that were not in its image. The calls of this alert still need a decision."
	case len(o.Pending) > 0 && (len(o.Edges) == 0 || len(o.Edits) > 0) && !d.DryRun && d.out == "":
		return "The denial is recorded, but does not apply yet."
	case len(o.Edits) == 0 && d.intent.Deny && len(o.Edges) > 0 && !d.DryRun && len(o.Notes) > 0:
		return "The denial is recorded, so generated policies leave the call out. No active policy was changed."
	case len(o.Edits) == 0 && d.intent.Deny && len(o.Edges) > 0 && !d.DryRun:
		return "The denial is recorded; no policy needs a change."
	case len(o.Edits) == 0 && !d.intent.Until.IsZero():
		return "This is already allowed; no policy needs a change, and --for does not shorten a permission."
	case len(o.Edits) == 0 && o.accepted:
		return "This is already allowed; no policy needs a change. Your decision is recorded, so generated policies include the call."
	case len(o.Edits) == 0:
		return "This is already " + verdict + "; no policy needs a change."
	case d.DryRun:
		return "Nothing was changed (dry run)."
	case d.out != "":
		return unapplied
	case !d.intent.Until.IsZero() && len(o.Effect.Changes) == 0:
		return "This is already allowed, and --for does not shorten a permission. The new rule ends at " + until +
			". While no policy restricts the call, it is learned like any other, and generated policies then keep it."
	case !d.intent.Until.IsZero():
		return "This is " + verdict + " until " + until + "."
	case isTeam || len(o.Effect.Changes) == 0:
		return "This is " + verdict + "."
	}
	return ""
}
