// Package protect implements "bulkhead protect", which takes services from learning to enforcement.
//
// Package rollout plans the steps. This package makes the requests, asks the user (ask.go, questions.go), and takes the
// steps, by applying them (take.go) or by writing them to files (files.go). It describes all that in a [Result] (change.go,
// summary.go), which is the only input of the printers (print.go, print_change.go).
package protect

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/internal/restart"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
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
	terminal *bufio.Reader // reads the user's replies; nil if the user cannot be asked
	changed  bool          // a step was applied after the last measurement

	staleFolder bool // applying the output directory would revert changes of the active policies
	recreations restart.Checker

	// These become parts of the result.
	changes      []*Change
	accepts      []rollout.Sentence // about the calls of routes that were accepted in review
	deniedRoutes []advice.Call      // that the step for routes would allow
	followUps    []api.Question
	open         []string // see [rollout.Run.NoteOpen]
	noted        []string // the notes that changes have
	activations  []string // the notes on how to apply files, which follow all changes
	next         rollout.Suggestion

	// These keep the questions from repeating themselves.
	asked       []string     // their IDs
	askedAgain  []string     // see [run.askAgain]
	answered    []string     // the services of those with a typed answer
	explained   []api.Choice // so far
	lastChoices string       // those of the latest question
	offeredEach bool         // the answer each was explained for ports
	prompted    bool         // the screen ends with a prompt or its explanation
}

// Run takes the next steps of the selected services. It prints the report and returns it. A run
// that stops midway does so too, with its error.
func Run(ctx context.Context, env *cli.Env, o Options) (*rollout.Report, error) {
	ctx = api.WithReportsSince(ctx, time.Now())
	r := &run{flags: o, env: env, client: env.Client()}
	r.Run = rollout.NewRun(o.Options, advisor{env})
	r.History = env.RawClient().Records
	if err := r.openFolder(ctx); err != nil {
		return nil, err
	}
	if env.Interactive && !o.Yes && !o.DryRun && r.env.PrintsText() {
		r.terminal = bufio.NewReader(env.In)
	}

	do := r.takeAll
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
	}
	r.warnOfIgnored()
	r.endPrompts()
	return r.Report, cmp.Or(err, cli.Render(env, r.result(), printSummary)) // text has had the changes already
}

// warnOfIgnored names the arguments that had nothing to act on.
func (r *run) warnOfIgnored() {
	for _, value := range r.Opts.Accept {
		if _, service, named := strings.Cut(value, ":"); named && !r.Opts.Selects(service) {
			r.env.Warn("--accept %s has no effect: that service is not part of this run", proposal.ShownID(value, r.Facts.Words.Name))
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
	r.setNext(r.Again(next))
}

func (r *run) setNext(s rollout.Suggestion) { r.next, r.Report.Next = s, s.Stored }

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
	r.followUps = r.FollowUps(ctx)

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

var errEmergency = cli.Refused("the emergency switch is on, so nothing is enforced; lift it first: %s",
	advice.Advice{Command: cli.LiftCommand, Purpose: advice.Enforce})

// load reads the facts, and starts a new report. assess makes that report from them.
func (r *run) load(ctx context.Context, assess bool) (err error) {
	if r.Facts, err = rollout.Load(ctx, r.client); err != nil {
		return err
	}
	r.Facts.UseWordsOf(r.env.Platform())
	r.Facts.CheckRecreations(r.recreations.Reproducible)
	if r.Facts.Emergency && assess {
		return errEmergency
	}
	if assess {
		r.Facts.FindUnseen(restart.ReadFile)
		r.assess()
	} else {
		r.begin(rollout.NewReport())
	}
	if r.Facts.Emergency { // a run that only edits policies takes its step
		r.Report.Notef("the emergency switch is on, so no policy is enforced until you run: %s", r.Facts.Suggest(advice.Enforce, command.Lift()))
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
		return fmt.Errorf("%s: no service is known; list services with: bulkhead mode", strings.TrimPrefix(r.Facts.Shown(r.Opts.Scope), "bulkhead "))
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
