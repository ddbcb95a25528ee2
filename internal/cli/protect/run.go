// Package protect implements "bulkhead protect", which takes services from learning to enforcement.
//
// Package rollout plans the steps. This package makes the requests, asks the user (ask.go), prints (print.go), and
// takes each step, by applying it (run.go) or by writing it to files (files.go).
package protect

import (
	"bufio"
	"context"
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
)

// run is the state of one call of [Run].
type run struct {
	*rollout.Run
	env      *cli.Env
	client   *api.Client
	terminal *bufio.Reader // reads the user's replies; nil if the user cannot be asked
}

// Run shows the stages of the selected services and takes their next steps. It prints the report and returns it.
func Run(ctx context.Context, env *cli.Env, o rollout.Options) (*rollout.Report, error) {
	r := &run{env: env, client: env.Client()}
	r.Run = rollout.NewRun(o, advisor{env, o.Out})
	if err := r.openFolder(ctx); err != nil {
		return nil, err
	}
	if env.Interactive && !o.Yes && r.env.PrintsText() {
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
	if err := r.makeOffers(ctx); err != nil {
		return err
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
		return fmt.Errorf("protect%s: no service is known; list services with: bulkhead mode", r.Opts.Scope)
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
	// The traffic and the policies may have changed while the user was reading.
	request := step.Change.Request()
	p, err := r.Preview(ctx, request)
	if err != nil {
		return err
	}
	for _, row := range p.Breaks {
		if !slices.ContainsFunc(step.Breaks, func(accepted api.PreviewRow) bool { return rollout.SameEdge(accepted.Edge, row.Edge) }) {
			return cli.Refused("the step would now break %s; nothing was changed; run the command again", rollout.EdgeText(row.Edge))
		}
	}
	request.Token = p.Token
	result, err := r.client.Apply(ctx, request)
	if err != nil {
		return err
	}
	step.State = rollout.Applied
	if step.Action == rollout.EndTrial { // the policies had no effect, so there is nothing to undo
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
	return r.awaitActive(ctx, step)
}

// deleteShadows removes the shadows whose policies a step has made active.
func (r *run) deleteShadows(ctx context.Context, step *rollout.Step) error {
	if step.Action != rollout.Promote {
		return nil
	}
	policies, err := r.client.Policies(ctx)
	if err != nil {
		return err
	}
	request := api.ApplyRequest{Do: api.DoDelete, Shadow: true, Message: "bulkhead protect"}
	for _, row := range policies {
		p := rollout.ActivePolicy{Policy: row}
		if p.Shadow() && slices.ContainsFunc(step.Change.Docs, func(d rollout.Document) bool { return d.Key == p.Key() }) {
			request.Names = append(request.Names, api.PolicyName{Kind: p.Kind, Namespace: p.Namespace, Name: p.Name})
		}
	}
	if len(request.Names) > 0 {
		_, err = r.client.Apply(ctx, request)
	}
	return err
}

// adaptCommands makes the commands of the report begin as this invocation did.
func (r *run) adaptCommands() {
	for _, s := range r.Report.Services {
		for _, b := range slices.Concat(s.Blockers, s.Accepted) {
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
