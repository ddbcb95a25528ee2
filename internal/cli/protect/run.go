package protect

import (
	"bufio"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/proposal"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// Options are the arguments of a run.
type Options struct {
	Selects    func(service string) bool
	Namespace  string // the namespace or project, if the run covers all of it
	All        bool   // the run covers all namespaces
	Scope      string // the arguments that select these services, for the commands that are printed
	Kubernetes bool   // policies and modes are objects of the Kubernetes API

	Accept []string // RISK or RISK:SERVICE
	Yes    bool     // take the steps without confirmation
	Close  bool     // close the namespace without an offer
	Out    string   // write files to this directory instead of applying
	Only   Action   // take only this offered step

	Answers proposal.Answers // to questions, by their ID
	Details bool             // print every rule of a step with its evidence

	Trial         time.Duration // if set, the run only starts a trial
	TrialServices []string      // namespace/name or project/name; they need not exist
}

// run is the state of one call of [Run].
type run struct {
	env      *cli.Env
	client   *api.Client
	opts     *Options
	terminal *bufio.Reader // reads the user's replies; nil if the user cannot be asked
	facts    *facts
	report   *Report

	proposals map[proposalKey]api.Proposal
	written   proposal.Answers // the answers recorded in the files of the output directory
	undecided bool             // a revision that the user wants needs a further answer
}

// Run shows the stages of the selected services and takes their next steps. It prints the report and returns it.
func Run(ctx context.Context, env *cli.Env, o Options) (*Report, error) {
	r := &run{env: env, client: env.Client(), opts: &o, proposals: map[proposalKey]api.Proposal{}}
	given := o.Answers
	o.Answers = proposal.Answers{} // a copy, because the answers given on a terminal are added to it
	maps.Copy(o.Answers, given)
	if err := r.readAnswers(); err != nil {
		return nil, err
	}
	if env.Interactive && !o.Yes && r.env.PrintsText() {
		r.terminal = bufio.NewReader(env.In)
	}
	if o.Trial > 0 {
		err := r.startTrial(ctx)
		return r.report, err
	}
	if o.Only != "" {
		err := r.takeOnly(ctx)
		return r.report, err
	}
	if err := r.prepare(ctx); err != nil {
		return nil, err
	}
	r.printServices()
	r.printDenials()
	if err := r.takeSteps(ctx); err != nil {
		return nil, err
	}
	r.report.Notes = append(r.report.Notes, r.facts.lateStarts(r.report.Services)...)
	r.conclude()
	r.adaptCommands()
	return r.report, env.Print(r.report, r.printConclusion)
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
	if err := r.decide(ctx); err != nil {
		return err
	}
	if err := r.plan(ctx); err != nil {
		return err
	}
	r.planTrials()
	r.planRestarts(ctx)
	r.noteSystemNamespace()
	return nil
}

// takeSteps takes the planned steps, and then offers the optional ones.
func (r *run) takeSteps(ctx context.Context) error {
	for _, step := range r.report.Steps {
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
	if r.facts, err = load(ctx, r.client); err != nil {
		return err
	}
	if r.facts.emergency {
		return cli.Refused("the emergency switch is on, so nothing is enforced; lift it first: bulkhead mode --lift")
	}
	r.report = assess(r.facts, r.opts)
	if len(r.report.Services) == 0 {
		return fmt.Errorf("protect%s: no service is known; list services with: bulkhead mode", r.opts.Scope)
	}
	return nil
}

// take shows a step, and applies or writes it if it is confirmed.
func (r *run) take(ctx context.Context, step *Step) error {
	r.printStep(step)
	if !r.confirm(step) {
		return nil
	}
	if r.opts.Out != "" {
		return r.write(step)
	}
	// The traffic and the policies may have changed while the user was reading.
	request := step.change.request()
	p, err := r.preview(ctx, request)
	if err != nil {
		return err
	}
	for _, row := range p.Breaks {
		if !slices.ContainsFunc(step.breaks, func(accepted api.PreviewRow) bool { return sameEdge(accepted.Edge, row.Edge) }) {
			return cli.Refused("the step would now break %s; nothing was changed; run the command again", edgeText(row.Edge))
		}
	}
	request.Token = p.Token
	result, err := r.client.Apply(ctx, request)
	if err != nil {
		return err
	}
	step.State = Applied
	if step.Action == EndTrial { // the policies had no effect, so there is nothing to undo
		r.printf("  applied\n")
		return nil
	}
	step.Undo = r.undo(ctx, step, result)
	r.printf("  applied; undo: %s\n", step.Undo)
	if err := r.deleteShadows(ctx, step); err != nil {
		return err
	}
	r.advance(step)
	return r.awaitActive(ctx, step)
}

// deleteShadows removes the shadows whose policies a step has made active.
func (r *run) deleteShadows(ctx context.Context, step *Step) error {
	if step.Action != Promote {
		return nil
	}
	policies, err := r.client.Policies(ctx)
	if err != nil {
		return err
	}
	request := api.ApplyRequest{Do: api.DoDelete, Shadow: true, Message: "bulkhead protect"}
	for _, row := range policies {
		p := activePolicy{Policy: row}
		if p.shadow() && slices.ContainsFunc(step.change.docs, func(d document) bool { return d.key == p.key() }) {
			request.Names = append(request.Names, api.PolicyName{Kind: p.Kind, Namespace: p.Namespace, Name: p.Name})
		}
	}
	if len(request.Names) > 0 {
		_, err = r.client.Apply(ctx, request)
	}
	return err
}

// advance records in the report that a step was applied.
func (r *run) advance(step *Step) {
	for _, s := range r.report.Services {
		if step.Action == Close {
			s.Stage = Enforced
			s.Mode = enforceMode
			s.Blockers = nil
		} else if slices.Contains(step.Services, s.Name) {
			s.advance(step)
		}
	}
}

// advance sets the stage, the next action and the mode that a service has after one of its steps.
func (s *Service) advance(step *Step) {
	switch step.Action {
	case Try:
		s.Stage = Alert
		s.Next = Enforce
	case TryShadow:
		s.Stage = Shadow
		s.Next = Promote
	case Enforce, Promote:
		s.Stage = Enforced
		s.Next = ""
	case Update, Revise:
		s.Next = nextAfterEdit[s.Stage]
	}
	if slices.Contains(step.change.services, s.Name) {
		s.Mode = step.change.mode
	}
}

// nextAfterEdit is the action that follows an edit of a service's policies, which does not change its stage.
var nextAfterEdit = map[Stage]Action{Learning: Try, Alert: Enforce}

// conclude sets whether the run is done, and the command that continues.
func (r *run) conclude() {
	planned := slices.ContainsFunc(r.report.Steps, func(s *Step) bool {
		optional := s.Action == EndTrial || (s.Action == Close && !r.opts.Close)
		return s.State == Planned && !optional
	})
	written := slices.ContainsFunc(r.report.Steps, func(s *Step) bool { return s.State == Written })
	cannotClose := r.opts.Close && r.facts.team && !r.closed()
	stepsRemain := planned || written || cannotClose
	unprotected := slices.ContainsFunc(r.report.Services, func(s *Service) bool { return !s.protected() })
	r.report.Done = !stepsRemain && !unprotected && !r.undecided
	switch {
	case planned && r.terminal == nil:
		r.report.Next = r.command("--yes")
	case !r.report.Done:
		r.report.Next = r.command()
	}
}

// adaptCommands makes the commands of the report begin as this invocation did.
func (r *run) adaptCommands() {
	for _, s := range r.report.Services {
		for _, b := range slices.Concat(s.Blockers, s.Accepted) {
			for i, command := range b.Commands {
				b.Commands[i] = r.env.Suggest(command) // b is a copy, but shares this slice with the report
			}
		}
	}
	for i := range r.report.Denials {
		r.report.Denials[i].Commands = cli.Names(r.report.Denials[i].Commands, r.env.Suggest)
	}
	for _, step := range r.report.Steps {
		step.Undo = r.env.Suggest(step.Undo)
	}
	for i, note := range r.report.Notes {
		r.report.Notes[i] = r.env.Suggest(note)
	}
	r.report.Next = r.env.Suggest(r.report.Next)
}

// command returns this command with its scope and options, and with more arguments.
func (r *run) command(more ...string) string {
	words := []string{"bulkhead protect" + r.opts.Scope}
	if r.opts.Out != "" {
		words = append(words, "--out "+quote.Shell(r.opts.Out))
	}
	if len(r.opts.Accept) > 0 {
		words = append(words, "--accept "+quote.Shell(strings.Join(r.opts.Accept, ",")))
	}
	for _, answer := range r.pendingAnswers() {
		words = append(words, "--answer "+quote.Shell(answer))
	}
	if r.opts.Close && !slices.Contains(more, "--close") {
		words = append(words, "--close")
	}
	return strings.Join(append(words, more...), " ")
}
