package rollout

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/past"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

// Options are the arguments of a run.
type Options struct {
	Selects    func(service string) bool
	Namespace  string          // the namespace or project, if the run covers all of it
	All        bool            // the run covers all namespaces
	Scope      command.Command // the command that selects the same services, by their stored names
	Kubernetes bool            // policies and modes are objects of the Kubernetes API

	Accept []string      // RISK or RISK:SERVICE
	Close  bool          // also close the namespace
	Out    string        // write files to this directory instead of applying
	Idle   time.Duration // after which a permission counts as unused; 0: never

	// AcceptOnce is like Accept for the risks that a service is not ready, but suggested commands do not repeat it.
	AcceptOnce []string

	Requested []Action         // the optional steps besides Close; without Close, the run takes no others
	Answers   proposal.Answers // to questions, by their ID

	Trial         time.Duration // if set, the run only starts a trial
	TrialServices []string      // stored names; they need not exist
}

// accepted returns the values that accept the risks of a service that is not ready.
func (o *Options) accepted() []string { return slices.Concat(o.Accept, o.AcceptOnce) }

// Advisor answers the questions of a run that need the recorded traffic. Its methods change nothing.
type Advisor interface {
	Exposure(context.Context, api.ExposureRequest) (api.Exposure, error)
	Propose(context.Context, api.ProposalRequest) (api.Proposal, error)
	// Patch returns the edits for the files of a directory or, if that is empty, for the active policies.
	Patch(ctx context.Context, intent api.PatchRequest, dir string) (api.Patch, error)
	Preview(context.Context, api.ApplyRequest) (api.Preview, error)
}

// Run plans the next steps of some services.
type Run struct {
	Opts   *Options
	Facts  *Facts
	Report *Report

	Advisor Advisor
	History past.Source // nil if there is none
	Owners  Owners      // nil if the run may change every object

	Written proposal.Answers // the answers recorded in the files of the output directory

	proposals  map[proposalKey]api.Proposal
	exposure   api.Exposure
	exposures  map[string]*api.ServiceExposure // by service
	wide       []*excessQuestion               // the answered questions about excess that can have a step
	undecided  []*excessQuestion               // the open ones
	narrowings []*narrowShadows

	given         proposal.Answers    // the answers before any call of [Run.SetAnswers]
	riskSentences map[string]Sentence // by their text
}

// NewRun returns a run without facts.
func NewRun(o Options, advisor Advisor) *Run {
	r := &Run{Opts: &o, Advisor: advisor, given: o.Answers, riskSentences: map[string]Sentence{}}
	r.SetAnswers(o.Answers)
	return r
}

// SetAnswers replaces the answers for the next plan.
func (r *Run) SetAnswers(answers proposal.Answers) {
	r.Opts.Answers = proposal.Answers{} // a copy, because a plan drops those that have no effect
	maps.Copy(r.Opts.Answers, answers)
	r.proposals = map[proposalKey]api.Proposal{}
}

// Plan raises the questions about the assessed services, and adds their next steps to the report. Each call needs a new
// assessment.
func (r *Run) Plan(ctx context.Context) error {
	r.wide, r.undecided = nil, nil
	if err := r.Measure(ctx); err != nil {
		return err
	}
	// Each planner sees the steps of those before it.
	for _, planner := range []func(context.Context) (Plan, error){r.decide, r.planSteps, r.planWide, r.planEnded, r.planTrials} {
		plan, err := planner(ctx)
		if err != nil {
			return err
		}
		r.Report.Add(plan)
	}
	for _, step := range r.Report.Steps {
		step.Tried = r.measureTried(ctx, step)
	}
	r.checkDenials(ctx)
	return nil
}

// Advance records in the report that a step was applied.
func (r *Run) Advance(step *Step) {
	isAnswer := step.Action == Narrow || (step.Action == Revise && len(step.settles) == 0)
	step.State = Applied
	if isAnswer && len(step.Effect.Changes) == 0 {
		step.State = Recorded
	}
	if step.Action == Narrow && step.State == Recorded {
		r.Report.Waitf("", "the narrower policies of %s change no verdict, because others allow the same; see: %s",
			r.Facts.list(step.Services), r.Facts.Suggest(advice.Inspect, command.Exposure(step.Services[0])))
	}

	for _, m := range r.Facts.Modes {
		closesIt := slices.Contains(step.closes, m.Service) && len(m.Isolated) == 1 && len(r.Facts.Own(m.Service)) > 0
		if closesIt || step.Action == Narrow && slices.Contains(step.Services, m.Service) {
			r.dropEnforcedNotes(m)
		}
	}

	for _, s := range r.Report.Services {
		if slices.Contains(step.closes, s.Name) {
			s.Stage = Enforced
			s.Mode = enforceMode
			s.Blockers = nil
		} else if slices.Contains(step.Services, s.Name) {
			s.Advance(step)
		}
	}
}

// dropEnforcedNotes removes the [Facts.enforcedNotes] of a service from the report.
func (r *Run) dropEnforcedNotes(m api.ServiceMode) {
	outdated := r.Facts.enforcedNotes(m)
	r.Report.Notes = slices.DeleteFunc(r.Report.Notes, func(note string) bool {
		return slices.ContainsFunc(outdated, func(s Sentence) bool { return s.Text == note })
	})
}

// Advance sets the stage, the next action and the mode that a service has after one of its steps.
func (s *Service) Advance(step *Step) {
	if a := actions[step.Action]; a.stage != "" {
		s.Stage, s.Next = a.stage, a.next
	} else if step.Action == Update || step.Action == Revise {
		s.Next = nextAfterEdit[s.Stage]
	}
	if slices.Contains(step.Change.Services, s.Name) || slices.Contains(step.Change.Raised, s.Name) {
		s.Mode = step.Change.Mode
	}
}

// nextAfterEdit is the action that follows an edit of a service's policies, which does not change its stage.
var nextAfterEdit = map[Stage]Action{Learning: Try, Alert: Enforce}

// Conclude sets whether the run is done. It returns the command that continues, if there is one, and whether the run has
// left steps that only need a confirmation.
func (r *Run) Conclude() (next command.Command, planned bool) {
	r.accountForAnswers()

	planned = slices.ContainsFunc(r.Report.Steps, func(s *Step) bool { return s.State == Planned && s.Action != EndTrial && s.Patch == "" })
	continues := slices.ContainsFunc(r.Report.Steps, func(s *Step) bool { return s.State == Written || s.Tries() })
	cannotClose := r.Opts.Close && ((r.Facts.Team && !r.Facts.CarriesModes() && !r.closed()) || len(r.keptOpenBy()) > 0)
	stepsRemain := planned || continues || cannotClose
	unprotected := slices.ContainsFunc(r.Report.Services, func(s *Service) bool { return !s.Protected() || len(s.Narrowing) > 0 })
	r.Report.Done = !stepsRemain && !unprotected && len(r.Report.Waits) == 0
	switch {
	case cannotClose && !planned && !continues && !unprotected && r.coversOnlyProject():
		// Only a run for the whole namespace asks about the policy that keeps the project open.
		namespace, _ := r.scope()
		next = r.Facts.protectAll(namespace)
	case !r.Report.Done:
		next = r.Command()
	}
	return next, planned
}

// Command returns this command with its scope and options.
func (r *Run) Command() command.Command {
	c := r.Opts.Scope.Out(r.Opts.Out).Option("--accept", strings.Join(r.Opts.Accept, ","))
	for _, answer := range r.pendingAnswers().List() {
		c = c.Option("--answer", answer)
	}
	for _, action := range r.Opts.Requested {
		c = c.Flag("--" + string(action))
	}
	if slices.Contains(r.Opts.Requested, Prune) {
		c = r.withIdle(c)
	}
	if r.Opts.Close {
		c = c.Flag("--close")
	}
	return c
}
