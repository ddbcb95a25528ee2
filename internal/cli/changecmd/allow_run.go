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
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/terminal"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// outcome is the output of "allow" and "deny".
type outcome struct {
	api.Patch
	Breaks  []api.PreviewRow `json:"breaks,omitempty"`  // the observed calls that "deny" stops
	Denies  []api.PreviewRow `json:"denies,omitempty"`  // those that a mode still lets pass
	Result  *api.ApplyResult `json:"result,omitempty"`  // nil unless something was applied
	Written []string         `json:"written,omitempty"` // the files of --out that were written or removed
	Delete  string           `json:"delete,omitempty"`  // the command that deletes the policies which have left those files
	Undo    string           `json:"undo,omitempty"`

	accepted bool // the daemon has recorded an acceptance beside the files of --out
}

// decide shows the patch for an intent, and applies or writes it.
func (a *app) decide(cmd *cobra.Command, d *decision) error {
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
	o := outcome{Patch: p}
	if d.intent.Deny && len(p.Edits) > 0 {
		a.findBreaks(cmd.Context(), &o)
	}
	live, err := a.LiveDecisions(cmd.Context(), d.out, d.intent, p.Edits)
	if err != nil {
		return err
	}
	o.Edits = append(o.Edits, live...)
	if a.PrintsText() {
		if err := a.Print(nil, func() { a.printPatch(o) }); err != nil {
			return err
		}
		a.printEdits(o.Edits, d.DryRun)
	}

	refuses := d.intent.Deny && len(p.Edges) > 0
	switch achievesNothing := len(p.Obstacles) > 0 && len(p.Edits)+len(p.Learn) == 0 && !refuses; {
	case d.DryRun || achievesNothing:
	case d.out != "":
		err = a.writePatch(cmd.Context(), d, &o)
	default:
		err = a.applyPatch(cmd.Context(), d, &o)
	}
	if err != nil && o.Result == nil {
		return err
	}

	if err == nil && len(o.Obstacles) > 0 {
		err = cli.Refused("%s", strings.Join(o.Obstacles, "\n"))
	}
	o.Commands = cli.Names(o.Commands, a.Suggest)
	return cmp.Or(a.Print(o, func() { a.printOutcome(o, d, err == nil) }), err, cli.ExitIf(len(o.Pending) > 0, cli.ExitNotYet))
}

// findBreaks adds the observed calls that a patch denies. A failure is only noted, because a denial may be urgent.
func (a *app) findBreaks(ctx context.Context, o *outcome) {
	p, err := a.Client().Preview(ctx, api.ApplyRequest{Edits: o.Edits})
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
func (a *app) writePatch(ctx context.Context, d *decision, o *outcome) (err error) {
	if o.Written, err = folder.Write(d.out, o.Edits); err != nil {
		return err
	}
	o.Delete = a.Deletion(ctx, o.Edits)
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
func (a *app) applyPatch(ctx context.Context, d *decision, o *outcome) error {
	unnamed := d.intent.Alert != "" && len(d.intent.Subjects) == 0
	d.intent.Subjects = o.Subjects // connections that join the alert from now on are not covered
	if unnamed && !d.Yes && len(o.Edits)+len(o.Learn) > 0 {
		if err := a.confirmPatch(ctx, d, o); err != nil {
			return err
		}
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
	result.Undo = a.Suggest(result.Undo)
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
func (a *app) confirmPatch(ctx context.Context, d *decision, o *outcome) error {
	if err := a.Confirm("this decides all calls of alert " + d.intent.Alert); err != nil {
		return err
	}
	fresh, err := a.Patch(ctx, d.intent)
	if err == nil && !reflect.DeepEqual(fresh.Effect, o.Effect) {
		return cli.Refused("another change has altered the effect; nothing was changed; run the command again")
	}
	o.Patch = fresh
	return err
}

// verify asks for the patch again. Nothing may be left to do, whatever other clients have changed at the same time.
func (a *app) verify(ctx context.Context, d *decision, o *outcome) error {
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
		return cli.Refused("the change is stored, but the active policies do not have its effect; see: bulkhead status")
	}
	o.Obstacles, o.Commands = rest.Obstacles, command.Merge(o.Commands, rest.Commands...)
	return nil
}

// printPatch prints the effect of a patch.
func (a *app) printPatch(p outcome) {
	cli.PrintEffectLines(a.View(a.Out), cli.EffectLines(a.Platform(), &p.Effect), cli.Made)
	cli.PrintRows(a.View(a.Out), "breaks", p.Breaks)
	cli.PrintRows(a.View(a.Out), "denies", p.Denies)
	for _, text := range p.Learn {
		a.Stdout().Item("learns ", "%s", terminal.Message(text))
	}
	for _, text := range p.Notes {
		a.Stdout().Item("note   ", "%s", terminal.Message(text))
	}
}

// printEdits prints the grants of addresses, which have no effect on verdicts, or all edits. It must not be called within
// [cli.Env.Print], which would translate their text.
func (a *app) printEdits(edits []api.PolicyText, all bool) {
	for _, e := range edits {
		if all || e.Namespace == "" {
			folder.PrintDiff(a.Out, policy.Key(e.PolicyName).String(), []byte(e.Before), []byte(e.After))
		}
	}
}

// unapplied ends the output of a change that was only written to files.
const unapplied = "The active policies are unchanged until you commit or apply the files."

func (a *app) printOutcome(o outcome, d *decision, achieved bool) {
	if o.Result != nil {
		a.printChanged(*o.Result)
	}
	a.printWritten(o.Written, o.Delete)
	if text := a.outcomeText(o, d, achieved); text != "" {
		a.Stdout().Prose("%s", text)
	}
	if o.Undo != "" {
		cli.PrintUndo(a.View(a.Out), o.Undo, achieved && len(o.Pending) == 0)
	}
}

// outcomeText returns what the effect does not say about the result, or "".
func (a *app) outcomeText(o outcome, d *decision, achieved bool) string {
	isTeam := a.Backend != nil && a.Backend.IsTeam()
	verdict, until := "allowed", d.intent.Until.Local().Format("2006-01-02 15:04:05 MST")
	if d.intent.Deny {
		verdict = "denied by policy"
	} else if isTeam { // it cannot read the policies of others
		verdict = "allowed by the policies of your namespace"
	}

	switch {
	case !achieved && d.intent.Deny && len(o.Edges) > 0 && o.Result != nil && len(o.Obstacles) > 0:
		return "The denial is recorded, so generated policies leave the call out."
	case !achieved:
		return ""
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
		return "This is already allowed, and --for does not shorten a permission. The new rule ends at " + until + "."
	case !d.intent.Until.IsZero():
		return "This is " + verdict + " until " + until + "."
	case isTeam || len(o.Effect.Changes) == 0:
		return "This is " + verdict + "."
	}
	return ""
}
