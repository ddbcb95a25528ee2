// Package protect implements "bulkhead protect", which takes services from learning to enforcement.
//
// Package rollout plans the steps. This package makes the requests, asks the user (ask.go, questions.go), prints (print.go),
// and takes the steps, by applying them (take.go) or by writing them to files (files.go).
package protect

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// run is the state of one call of [Run].
type run struct {
	*rollout.Run
	env      *cli.Env
	client   *api.Client
	terminal *bufio.Reader   // reads the user's replies; nil if the user cannot be asked
	changed  bool            // a step was applied after the last measurement
	taken    []*rollout.Step // in the order in which they were applied

	allowed []api.Connection // at the prompts of this run

	staleFolder bool // applying the output directory would revert changes of the active policies

	followUps   []api.Question // printed with the open questions
	explained   []api.Choice   // so far
	noted       []string       // the notes that were printed
	lastChoices string         // those of the latest question
	offeredEach bool           // the answer each was explained for ports
	open        []string       // see [rollout.Run.NoteOpen]
	printed     bool           // the current paragraph has text
}

// Run takes the next steps of the selected services. It prints the report and returns it. A run
// that stops midway does so too, with its error.
func Run(ctx context.Context, env *cli.Env, o rollout.Options) (*rollout.Report, error) {
	r := &run{env: env, client: env.Client()}
	r.Run = rollout.NewRun(o, advisor{env})
	if err := r.openFolder(ctx); err != nil {
		return nil, err
	}
	if env.Interactive && !o.Yes && !o.DryRun && r.env.PrintsText() {
		r.terminal = bufio.NewReader(env.In)
		r.Ask, r.AskNarrow, r.Opts.Attended = r.askQuestions, r.askNarrow, true
	}

	do, conclusion := r.takeAll, r.printConclusion
	if o.Trial > 0 {
		do = r.startTrial
	} else if len(o.Requested) > 0 && !o.Close {
		do = r.takeOnly
	}
	err := do(ctx)
	if err != nil {
		if r.Report == nil || !slices.ContainsFunc(r.Report.Steps, func(s *rollout.Step) bool { return s.State != rollout.Planned }) {
			return nil, err
		}
		r.Report.Done = false
		r.Report.Error = err.Error()
		conclusion = r.printStopped
	}
	r.warnOfIgnored()
	if !env.PrintsText() { // the printer adapts those in text
		r.adaptCommands()
	}
	return r.Report, cmp.Or(err, env.Print(r.Report, conclusion))
}

// warnOfIgnored names the arguments that had nothing to act on.
func (r *run) warnOfIgnored() {
	for _, value := range r.Opts.Accept {
		if _, service, named := strings.Cut(value, ":"); named && !r.Opts.Selects(service) {
			r.env.Warn("--accept %s has no effect: that service is not part of this run", proposal.ShownID(value, r.env.ShowService))
		}
	}
	for _, note := range r.Report.Notes {
		if r.Report.IsIgnored(note) {
			r.env.Warn("%s", note)
		}
	}
}

// takeAll is a run that takes the next step of every service, and then the optional ones that the flags request.
func (r *run) takeAll(ctx context.Context) error {
	decided, err := r.review(ctx)
	if err != nil {
		return err
	}
	taken, err := r.withdrawRefused(ctx)
	if err == nil && decided && r.Opts.Out == "" {
		err = r.takeUpdates(ctx, &taken)
	}
	if err == nil {
		err = r.takeNext(ctx)
	}
	if len(taken.Steps)+len(taken.Waits) > 0 {
		taken.Add(r.Report.Plan)
		r.Report.Plan = taken
	}
	if err != nil {
		return err
	}

	for _, note := range r.Facts.LateStarts(r.Report.Services) {
		r.Report.Notef("%s", note)
	}
	if err := r.remeasure(ctx); err != nil {
		return err
	}
	r.NoteExposure(ctx)
	r.open = r.NoteOpen()
	if err := r.checkAnswers(ctx); err != nil {
		return err
	}
	r.Conclude()
	return nil
}

// checkAnswers compares the answers of the run with the policies that its steps have left.
func (r *run) checkAnswers(ctx context.Context) error {
	if len(r.Opts.Answers) == 0 {
		return nil
	}
	var now rollout.Facts
	if err := now.LoadPolicies(ctx, r.client); err != nil {
		return err
	}
	return r.CheckPublishedPorts(ctx, &now)
}

// review assesses the services, and asks for the decisions that they need. It reports whether the user made one.
func (r *run) review(ctx context.Context) (decided bool, err error) {
	if err := r.refresh(ctx); err != nil {
		return false, err
	}
	if decided, err = r.askReviews(ctx); err != nil || !decided {
		return false, err
	}
	return true, r.refresh(ctx)
}

// takeUpdates writes the calls that the user has just allowed ahead of the other steps, so that their services can be
// narrowed in the same run. It adds that step to taken.
func (r *run) takeUpdates(ctx context.Context, taken *rollout.Plan) error {
	if first, err := r.PlanUpdates(ctx); err != nil || !first {
		return err
	}
	err := r.take(ctx, r.Report.Steps)
	taken.Steps = append(taken.Steps, slices.DeleteFunc(r.Report.Steps, func(s *rollout.Step) bool { return !s.Taken() })...)
	if r.Report = rollout.NewReport(); err != nil {
		return err
	}
	return r.refresh(ctx)
}

// takeNext plans the steps of the assessed services, and takes them.
func (r *run) takeNext(ctx context.Context) error {
	if err := r.Plan(ctx); err != nil {
		return err
	}
	r.planRestarts(ctx)
	if r.env.PrintsText() && r.terminal == nil {
		r.followUps = r.FollowUps(ctx)
	}

	if err := r.take(ctx, r.Report.Steps); err != nil {
		return err
	}
	if err := r.remeasure(ctx); err != nil {
		return err
	}
	if err := r.noteOutdated(ctx); err != nil {
		return err
	}
	return r.takeRequested(ctx)
}

var errEmergency = cli.Refused("the emergency switch is on, so nothing is enforced; lift it first: bulkhead mode --lift")

// load reads the facts, and starts a new report. assess makes that report from them.
func (r *run) load(ctx context.Context, assess bool) (err error) {
	if r.Facts, err = rollout.Load(ctx, r.client); err != nil {
		return err
	}
	if r.env.PrintsText() {
		r.Facts.UseDisplayNames()
	}
	if r.Facts.Emergency && assess {
		return errEmergency
	}
	if r.Facts.Emergency { // a run that only edits policies takes its step
		r.env.Warn("the emergency switch is on, so no policy is enforced until you run: bulkhead mode --lift")
	}
	if r.Report = rollout.NewReport(); assess {
		r.Facts.FindUnseen(readSmall)
		r.Report = rollout.Assess(r.Facts, r.Opts)
	}
	if r.staleFolder {
		r.Report.Waitf("", "%s lacks parts of the active policies", quote.Text(r.Opts.Out))
	}
	return nil
}

// refresh reads the facts, and assesses the services.
func (r *run) refresh(ctx context.Context) error {
	if err := r.load(ctx, true); err != nil {
		return err
	}
	if len(r.Report.Services) == 0 {
		return fmt.Errorf("%s: no service is known; list services with: bulkhead mode", strings.Join(r.Opts.Scope.Args(), " "))
	}
	return nil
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
	for i, w := range r.Report.Waits {
		r.Report.Waits[i].Reason = r.env.Suggest(w.Reason)
		r.Report.Notes = append(r.Report.Notes, r.Report.Waits[i].Reason) // where scripts for v0.6.0 read it
	}
	r.Report.Commands = cli.Names(r.Report.Commands, r.env.Suggest)
	r.Report.Next = r.env.Suggest(r.Report.Next)
}
