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
	"maps"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// Options are the arguments of [Run].
type Options struct {
	rollout.Options
	Yes     bool // take the steps without confirmation
	DryRun  bool // only print the plan
	Details bool // also ask the questions that have a default
}

// run is the state of one call of [Run].
type run struct {
	*rollout.Run
	flags    Options // as given; the plans have their own copy
	env      *cli.Env
	client   *api.Client
	terminal *bufio.Reader   // reads the user's replies; nil if the user cannot be asked
	changed  bool            // a step was applied after the last measurement
	taken    []*rollout.Step // in the order in which they were applied

	staleFolder bool // applying the output directory would revert changes of the active policies

	asked       []string       // the IDs of the questions so far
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
func Run(ctx context.Context, env *cli.Env, o Options) (*rollout.Report, error) {
	r := &run{flags: o, env: env, client: env.Client()}
	r.Run = rollout.NewRun(o.Options, advisor{env})
	if err := r.openFolder(ctx); err != nil {
		return nil, err
	}
	if env.Interactive && !o.Yes && !o.DryRun && r.env.PrintsText() {
		r.terminal = bufio.NewReader(env.In)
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
	if err := r.review(ctx); err != nil {
		return err
	}
	taken, err := r.withdrawRefused(ctx)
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
	r.conclude()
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

// conclude sets whether the run is done, and the command that continues.
func (r *run) conclude() {
	next, planned := r.Conclude()
	if planned && r.terminal == nil {
		next = next.Yes()
	}
	r.Report.Next = next.String()
}

// review reads the facts, and asks for the decisions that the services need.
func (r *run) review(ctx context.Context) error {
	if err := r.refresh(ctx); err != nil {
		return err
	}
	if decided, err := r.askReviews(ctx); err != nil || !decided {
		return err
	}
	return r.refresh(ctx)
}

// plan plans the next steps. A terminal adds only what flags could give, and plans again, so its steps are those of a script.
func (r *run) plan(ctx context.Context) error {
	if r.terminal != nil {
		r.Opts.AcceptOnce = r.risksOfConfirmation()
	}
	answers := maps.Clone(r.Opts.Answers)
	for {
		r.assess()
		if err := r.Plan(ctx); err != nil {
			return err
		}
		typed := r.askQuestions(r.Report.Questions)
		if len(typed) == 0 {
			return nil
		}
		maps.Copy(answers, typed)
		r.SetAnswers(answers)
	}
}

// takeNext plans the steps of the services, and takes them.
func (r *run) takeNext(ctx context.Context) error {
	if err := r.plan(ctx); err != nil {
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
	if assess {
		r.Facts.FindUnseen(readSmall)
		r.assess()
	} else {
		r.begin(rollout.NewReport())
	}
	return nil
}

// assess starts a new report with the state of the services.
func (r *run) assess() { r.begin(rollout.Assess(r.Facts, r.Opts)) }

func (r *run) begin(report *rollout.Report) {
	r.Report = report
	if r.staleFolder {
		r.Report.Waitf("", "%s lacks parts of the active policies", quote.Text(r.Opts.Out))
	}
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
