// Package protect implements "bulkhead protect", which takes services from learning to enforcement.
//
// Package rollout plans the steps. This package makes the requests, asks the user (ask.go), prints (print.go), and
// takes each step, by applying it (run.go) or by writing it to files (files.go).
package protect

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// run is the state of one call of [Run].
type run struct {
	*rollout.Run
	env      *cli.Env
	client   *api.Client
	terminal *bufio.Reader // reads the user's replies; nil if the user cannot be asked
	changed  bool          // a step was applied after the last measurement
	closable bool          // --close would take a step, which the user was not asked about

	reported map[serviceReason]bool // the blockers that were printed
}

// Run shows the stages of the selected services and takes their next steps. It prints the report and returns it.
func Run(ctx context.Context, env *cli.Env, o rollout.Options) (*rollout.Report, error) {
	r := &run{env: env, client: env.Client()}
	r.Run = rollout.NewRun(o, advisor{env, o.Out})
	if err := r.openFolder(ctx); err != nil {
		return nil, err
	}
	if env.Interactive && !o.Yes && !o.DryRun && r.env.PrintsText() {
		r.terminal = bufio.NewReader(env.In)
		r.Ask = r.askChoice
	}
	if o.Trial > 0 {
		err := r.startTrial(ctx)
		return r.Report, err
	}
	if o.Only != "" {
		err := r.takeOnly(ctx)
		return r.Report, err
	}
	if err := r.prepare(ctx); err != nil {
		return nil, err
	}
	r.printServices()
	r.printDenials()
	if err := r.takeSteps(ctx); err != nil {
		return nil, err
	}
	r.Report.Notes = append(r.Report.Notes, r.Facts.LateStarts(r.Report.Services)...)
	if err := r.remeasure(ctx); err != nil {
		return nil, err
	}
	r.NoteExposure()
	r.Conclude()
	r.adaptCommands()
	return r.Report, env.Print(r.Report, r.printConclusion)
}

// prepare assesses the services, asks for the decisions that they need, and plans their steps.
func (r *run) prepare(ctx context.Context) error {
	if err := r.refresh(ctx); err != nil {
		return err
	}
	decided, err := r.askReviews(ctx)
	if err != nil {
		return err
	}
	if decided {
		if err := r.refresh(ctx); err != nil {
			return err
		}
	}
	if err := r.Plan(ctx); err != nil {
		return err
	}
	r.planRestarts(ctx)
	return nil
}

// takeSteps takes the planned steps, and then offers the optional ones.
func (r *run) takeSteps(ctx context.Context) error {
	for _, step := range r.Report.Steps {
		if err := r.take(ctx, step); err != nil {
			return err
		}
	}
	if err := r.remeasure(ctx); err != nil {
		return err
	}
	if err := r.makeOffers(ctx); err != nil {
		return err
	}
	for _, name := range r.KeptOpenBy() {
		r.Notef("%s keeps future services open too; closing the namespace does not change that", name)
	}
	return r.offerClosing(ctx)
}

// refresh reads the facts, and starts a new report from them.
func (r *run) refresh(ctx context.Context) (err error) {
	if r.Facts, err = rollout.Load(ctx, r.client); err != nil {
		return err
	}
	r.Facts.FindUnseen(readSmall)
	if r.Facts.Emergency {
		return cli.Refused("the emergency switch is on, so nothing is enforced; lift it first: bulkhead mode --lift")
	}
	r.Report = rollout.Assess(r.Facts, r.Opts)
	if len(r.Report.Services) == 0 {
		return fmt.Errorf("%s: no service is known; list services with: bulkhead mode", strings.Join(r.Opts.Scope.Args(), " "))
	}
	return nil
}

// take shows a step, and applies or writes it if it is confirmed.
func (r *run) take(ctx context.Context, step *rollout.Step) error {
	r.printStep(step)
	if !r.confirm(step) {
		return nil
	}
	if r.Opts.Out != "" {
		return r.write(step)
	}
	request, err := r.checkedRequest(ctx, step)
	if err != nil {
		return err
	}
	result, err := r.client.Apply(ctx, request)
	var refusal *api.Error
	if errors.As(err, &refusal) && refusal.Patch != "" && step.Action == rollout.Narrow {
		step.Patch = refusal.Patch
		r.printf("  %s\n\n", quote.Text(refusal.Message))
		r.printYAML(step.Patch)
		return nil
	}
	if err != nil {
		return err
	}
	step.State = rollout.Applied
	if step.Action == rollout.EndTrial || step.Action == rollout.Discard { // the policies had no effect, so there is nothing to undo
		r.printf("  applied\n")
		return nil
	}
	step.Undo = result.Undo
	if step.Undo == "" { // the daemon is older, or the change could not be recorded
		r.printf("  applied; to revert it, see: bulkhead policy history\n")
	} else {
		r.printf("  applied; undo: %s\n", step.Undo)
	}
	if err := r.deleteShadows(ctx, step); err != nil {
		return err
	}
	r.Advance(step)
	r.changed = true
	return r.awaitActive(ctx, step)
}

// checkedRequest returns the request of a step, unless the traffic or the policies have changed while the user was
// reading. Its token covers the time after this check.
func (r *run) checkedRequest(ctx context.Context, step *rollout.Step) (api.ApplyRequest, error) {
	const again = "; nothing was changed; run the command again"
	request := step.Change.Request()
	p, err := r.Preview(ctx, request)
	if err != nil {
		return request, err
	}
	for _, row := range p.Breaks {
		if !step.MayBreak(row.Edge) {
			return request, cli.Refused("the step would now break %s"+again, rollout.EdgeText(row.Edge))
		}
	}

	var now rollout.Facts
	if err := now.LoadPolicies(ctx, r.client); err != nil {
		return request, err
	}
	if what := r.Facts.Outdated(step, &now); what != "" {
		return request, cli.Refused("%s was changed after the step was planned"+again, what)
	}
	request.Token = p.Token
	return request, nil
}

// deleteShadows removes the shadows whose policies a step has made active.
func (r *run) deleteShadows(ctx context.Context, step *rollout.Step) error {
	if len(step.Shadows) == 0 {
		return nil
	}
	policies, err := r.client.Policies(ctx)
	request := api.ApplyRequest{Do: api.DoDelete, Shadow: true, Message: "bulkhead protect"}
	for _, p := range cli.OnlyShadows(policies) {
		if name := (api.PolicyName{Kind: p.Kind, Namespace: p.Namespace, Name: p.Name}); slices.Contains(step.Shadows, name) {
			request.Names = append(request.Names, name)
		}
	}
	if len(request.Names) > 0 {
		_, err = r.client.Apply(ctx, request)
	}
	return err
}

// remeasure measures the exposure again if a step has changed it.
func (r *run) remeasure(ctx context.Context) error {
	if !r.changed {
		return nil
	}
	r.changed = false
	return r.Measure(ctx)
}

// adaptCommands makes the commands of the report begin as this invocation did.
func (r *run) adaptCommands() {
	for _, s := range r.Report.Services {
		for _, b := range slices.Concat(s.Waits(), s.Accepted) {
			for i, command := range b.Commands {
				b.Commands[i] = r.env.Suggest(command) // b is a copy, but shares this slice with the report
			}
		}
	}
	for i := range r.Report.Denials {
		r.Report.Denials[i].Commands = cli.Names(r.Report.Denials[i].Commands, r.env.Suggest)
	}
	for _, step := range r.Report.Steps {
		step.Undo = r.env.Suggest(step.Undo)
	}
	for i, note := range r.Report.Notes {
		r.Report.Notes[i] = r.env.Suggest(note)
	}
	r.Report.Next = r.env.Suggest(r.Report.Next)
}
