package rollout

import (
	"cmp"
	"context"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/exposure"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// The choices for policies that are wider than the evidence, besides [exposure.Keep].
const (
	narrowChoice = "narrow"
	removeChoice = "remove"
)

// excessQuestion is the subject of a question about excess: the policies of one service, or a policy that several share.
type excessQuestion struct {
	api.Question
	services []string
	policies []api.PolicyExcess // with only their wide parts
	open     []policy.Direction // that no policy of the service isolates
}

// findWide returns the questions about the excess of the run's services, and notes the policies that it cannot change.
func (r *Run) findWide(ctx context.Context, plan *Plan) (out []*excessQuestion, err error) {
	own := map[string][]api.PolicyExcess{}
	for _, x := range r.exposure.Policies {
		x.Parts = slices.DeleteFunc(slices.Clone(x.Parts), func(p api.ExcessPart) bool { return !p.Wide })
		p := r.Facts.active(policy.Key(x.PolicyName))
		if len(x.Parts) == 0 || p == nil || !slices.ContainsFunc(p.Selects, r.Opts.Selects) {
			continue
		}
		coversAll := !slices.ContainsFunc(p.Selects, func(service string) bool { return !r.Opts.Selects(service) })
		switch {
		case p.Namespace == "":
			plan.Remarkf(p.Selects, "%s keeps services open; it is cluster-wide, so edit it by hand. It allows: %s", p.Key(), quote.Text(partsText(x)))
		case p.exclusive():
			own[p.Selects[0]] = append(own[p.Selects[0]], x)
		case coversAll:
			w := r.Facts.sharedExcessQuestion(p, x, r.wideChoices())
			w.services = slices.Concat(w.services, r.waitingJobs(p))
			out = append(out, w)
		default:
			plan.Remarkf(p.Selects, "%s keeps several services open; to narrow it: %s", r.Facts.Words.Policy(p.Key()), r.Facts.Protecting(p.Selects))
		}
	}

	for _, s := range r.Report.Services {
		w := &excessQuestion{services: []string{s.Name}, policies: own[s.Name]}
		for _, d := range directions {
			x := r.exposures[s.Name]
			if x != nil && !exposure.Side(x, d).Isolated && len(r.Facts.Own(s.Name)) > 0 {
				w.open = append(w.open, d)
			}
		}
		id := exposure.ServiceQuestion(s.Name)
		kept := r.Facts.answers[id] == exposure.Keep && r.Opts.Answers[id] != narrowChoice
		// An answer that was given anyway is recorded, or reported to have no effect.
		if len(w.open) > 0 && r.allAnswers()[id] == "" {
			if w.open, err = r.isolable(ctx, s.Name, w.open); err != nil {
				return nil, err
			}
			if len(w.open) == 0 {
				r.dropEnforcedNotes(r.Facts.ModeOf(s.Name)) // they suggest the generated policy
			}
		}
		// A rule for a single peer without traffic raises no question, but the user may still decide to keep it.
		hasExcess := r.exposures[s.Name] != nil && r.exposures[s.Name].Excess > 0 && len(r.Facts.Own(s.Name)) > 0
		if !kept && (len(w.policies)+len(w.open) > 0 || (hasExcess && r.Opts.Answers[id] == exposure.Keep)) {
			w.askAboutService(s.Name, r.Facts.Words, r.wideChoices())
			out = append(out, w)
		}
	}
	return out, nil
}

// isolable returns those open directions of a service that the answer narrow can isolate. The generator leaves a direction
// open if it lacks the evidence, as for a service without any calls. The answer to a required question may supply that.
func (r *Run) isolable(ctx context.Context, service string, open []policy.Direction) ([]policy.Direction, error) {
	if required, err := r.raiseAll(ctx, &Plan{}, service); err != nil || len(required) > 0 {
		return open, err
	}
	// A policy that is merged with those of other services has the same directions, so the service needs no proposal of its own.
	namespace, _ := Split(service)
	p, err := r.propose(ctx, proposalKey{namespace: namespace})
	i := slices.IndexFunc(p.Policies, func(p api.ProposedPolicy) bool { return slices.Contains(p.Services, service) })
	if i < 0 {
		return nil, err
	}
	generated := ParseOne(p.Policies[i].YAML)
	return slices.DeleteFunc(open, func(d policy.Direction) bool { return !generated.Isolates(d) }), nil
}

// waitingJobs returns the services of the run that a policy selects although they do not run. Like the others, they need
// policies of their own to replace it.
func (r *Run) waitingJobs(p *ActivePolicy) (out []string) {
	for _, s := range r.Report.Services {
		if slices.Contains(p.Stopped, s.Name) && r.Facts.ModeOf(s.Name).Life == string(directory.BetweenRuns) {
			out = append(out, s.Name)
		}
	}
	return out
}

// decideWide raises the questions about excess, and returns them. While narrower policies are tried for a service, its
// questions wait, and an answer that contradicts the shadows deletes them.
func (r *Run) decideWide(ctx context.Context, plan *Plan) (questions []api.Question, err error) {
	r.narrowings = r.findNarrowShadows()
	found, err := r.findWide(ctx, plan)
	if err != nil {
		return nil, err
	}
	for _, w := range found {
		questions = append(questions, w.Question)
		if r.waitsForShadows(plan, w) {
			continue
		}
		w.Answer = r.allAnswers()[w.ID]
		if w.Answer == "" && r.anyService(w, func(s *Service) bool { return s.Next == Update }) {
			continue // a denied call is more urgent than the question
		}
		plan.raise(w.Question)
		if w.Answer == "" {
			r.undecided = append(r.undecided, w)
			continue
		}

		var open []string
		for _, service := range w.services {
			if w.Answer == exposure.Keep {
				break
			}
			required, err := r.raiseAll(ctx, plan, service)
			if err != nil {
				return nil, err
			}
			for _, q := range required {
				open = append(open, r.Facts.question(q.ID))
			}
		}
		if len(open) > 0 {
			plan.Waitf(w.ID, "the answer to %s waits for one to %s", r.Facts.question(w.ID), List(open))
		} else {
			r.wide = append(r.wide, w)
		}
	}
	return questions, nil
}

// waitsForShadows reports whether narrower policies are being tried for a service of a question, and relates its answer to
// those shadows.
func (r *Run) waitsForShadows(plan *Plan, w *excessQuestion) (waits bool) {
	answer := r.Opts.Answers[w.ID]
	for _, t := range r.narrowings {
		if !intersect(t.services, w.services) {
			continue
		}
		waits = true
		switch tried := t.choiceFor(w); {
		case answer == "":
		case tried == answer:
			t.settles = append(t.settles, w.ID)
		default:
			t.retracted = t.retracted || tried != ""
			plan.Waitf(w.ID, "the answer to %s waits while narrower policies are being tried for %s", r.Facts.question(w.ID), r.Facts.list(t.services))
		}
	}
	return waits
}

// planWide returns the steps for the answers about excess. An answer waits for the next run if another step writes the
// policies of its services, or if they are still being tried. It does not wait for a revision that it has led to.
func (r *Run) planWide(ctx context.Context) (plan Plan, err error) {
	busy := map[string]bool{}
	for _, s := range r.Report.Services {
		busy[s.Name] = s.Stage == Shadow
	}
	for _, step := range r.Report.Steps {
		for _, service := range step.Services {
			isWritten := len(step.generated[service]) > 0 || r.byPolicy(r.Facts.ModeOf(service))
			busy[service] = busy[service] || (isWritten && len(step.Change.Docs) > 0)
		}
	}
	stranded, err := r.strandedBy(ctx, r.undecided)
	if err != nil {
		return plan, err
	}
	for _, w := range r.undecided {
		r.Report.WideQuestions = append(r.Report.WideQuestions, r.describeWide(ctx, w, busy, stranded))
	}

	for _, t := range r.narrowings {
		narrowed, err := r.planNarrowed(ctx, t, busy)
		if err != nil {
			return plan, err
		}
		plan.Add(narrowed)
	}

	revision := r.revisionStep()
	isBusy := func(service string) bool {
		return busy[service] && !(r.isNarrowed(service) && slices.Contains(revision.Services, service))
	}
	var kept, narrowed []*excessQuestion
	for _, w := range r.wide {
		switch {
		case slices.ContainsFunc(w.services, isBusy):
			plan.Waitf(w.ID, "the answer to %s waits for the other changes of its services", r.Facts.question(w.ID))
		case w.Answer == exposure.Keep:
			kept = append(kept, w)
		default:
			narrowed = append(narrowed, w)
		}
	}
	keeping, keepErr := r.planKeep(ctx, kept)
	narrowing, err := r.planNarrowing(ctx, narrowed)
	for _, step := range slices.Concat(keeping.Steps, narrowing.Steps) {
		step.followsRevision = intersect(step.Services, revision.Services)
	}
	plan.Add(keeping)
	plan.Add(narrowing)
	return plan, cmp.Or(keepErr, err)
}

// planKeep returns the step that records the answer keep.
func (r *Run) planKeep(ctx context.Context, list []*excessQuestion) (Plan, error) {
	var services []string
	var answers []api.Answer
	for _, w := range list {
		answer := api.Answer{Service: w.services[0], Question: w.ID, Choice: exposure.Keep}
		if w.ID != exposure.ServiceQuestion(w.Service) { // the answer for a shared policy goes with it
			answer.Policy = w.policies[0].PolicyName
		}
		answers = append(answers, answer)
		services = ordered.Union(services, w.services)
	}
	return r.planRecord(ctx, services, answers)
}

// keptOpenBy returns the policies that give the future pods of the run's namespace or project excess.
func (r *Run) keptOpenBy() (names []string) {
	for _, x := range r.exposure.Policies {
		p := r.Facts.active(policy.Key(x.PolicyName))
		isWide := slices.ContainsFunc(x.Parts, func(part api.ExcessPart) bool { return part.Wide })
		if isWide && p != nil && p.wide && p.Namespace != "" && slices.ContainsFunc(p.Selects, r.Opts.Selects) {
			names = append(names, r.Facts.Words.Policy(p.Key()))
		}
	}
	return names
}

// narrowCommand returns the command that narrows the policies of a service, and isolates its open directions.
func (r *Run) narrowCommand(service string) Suggestion {
	c := r.Opts.Scope.Option("--answer", exposure.ServiceQuestion(service)+"="+narrowChoice).Out(r.Opts.Out)
	return r.Facts.Suggest(advice.Protect, c, r.covered()...)
}

// isNarrowed reports whether the user has chosen in this run to narrow a policy of a service.
func (r *Run) isNarrowed(service string) bool {
	return slices.ContainsFunc(r.wide, func(w *excessQuestion) bool { return w.Answer != exposure.Keep && slices.Contains(w.services, service) })
}
