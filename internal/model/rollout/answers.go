package rollout

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/exposure"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
)

// Every answer of a run ends in one of three ways: a policy records it or a step implements it, the report says what it
// waits for, or the report says that it has no effect. This file accounts for them.

func isAboutExcess(id string) bool { return proposal.ParseID(id).Kind == proposal.Wide }

// IsForLookups reports whether [Run.PlanLookups] accounts for an answer in this run.
func (r *Run) IsForLookups(id string) bool {
	return strings.HasPrefix(id, lookupsQuestion) && slices.Contains(r.Opts.Requested, RestrictLookups)
}

// checkAnswers verifies the choices of the given answers, and drops those that match no question. asked are the questions
// about excess.
func (r *Run) checkAnswers(ctx context.Context, plan *Plan, asked []api.Question) error {
	known := slices.Clone(asked)
	for _, s := range r.Report.Services {
		if len(r.Opts.Answers.Of(s.Name)) == 0 {
			continue
		}
		questions, err := r.questionsOf(ctx, s.Name)
		if err != nil {
			return err
		}
		known = slices.Concat(known, questions, []api.Question{{ID: exposure.ServiceQuestion(s.Name), Choices: r.wideChoices()}})
	}
	unknown, err := r.Opts.Answers.Check(known, r.Facts.Words.Name)

	for _, id := range slices.Sorted(maps.Keys(r.Opts.Answers)) {
		if r.IsForLookups(id) || isAboutEnded(id) && r.Facts.Learning[proposal.ServiceOf(id)].RunOf != "" {
			continue
		}
		isAsked := slices.ContainsFunc(asked, func(q api.Question) bool { return q.ID == id })
		if isUnknown := slices.Contains(unknown, id); isUnknown || (isAboutExcess(id) && !isAsked) {
			r.explainUnasked(plan, id, isUnknown, asked)
			delete(r.Opts.Answers, id)
		}
	}
	for _, q := range known {
		r.noteUnpublished(plan, q)
	}
	return err
}

// noteUnpublished points out an answer about a port that is neither published nor called from outside. It may be meant
// for the next release, or be mistyped.
func (r *Run) noteUnpublished(plan *Plan, q api.Question) {
	subject := proposal.ParseID(q.ID)
	port := subject.Detail
	if subject.Kind != proposal.Published || q.Required || r.Opts.Answers[q.ID] == "" {
		return
	}
	workloads := slices.DeleteFunc(slices.Clone(r.Facts.Workloads), func(w api.Workload) bool { return w.Service != q.Service })
	if len(workloads) > 0 && !slices.ContainsFunc(workloads, func(w api.Workload) bool { return slices.Contains(w.Published, port) }) {
		plan.Notef("%s does not publish %s; unless it will, correct the answer to %s", r.Facts.Words.Name(q.Service), port, r.Facts.question(q.ID))
	}
}

// explainUnasked says why an answer has no effect. It keeps the run from being done only if another policy defeats it.
func (r *Run) explainUnasked(plan *Plan, id string, isUnknown bool, asked []api.Question) {
	choice, service := r.Opts.Answers[id], proposal.ServiceOf(id)
	namesPolicy := slices.ContainsFunc(r.Facts.Policies, func(p ActivePolicy) bool { return exposure.PolicyQuestion(p.Key()) == id })
	shared := slices.IndexFunc(asked, func(q api.Question) bool {
		return slices.ContainsFunc(r.Facts.selecting(service, func(ActivePolicy) bool { return true }),
			func(p ActivePolicy) bool {
				return exposure.PolicyQuestion(p.Key()) == q.ID && r.Opts.Answers[q.ID] == ""
			})
	})
	switch x := r.exposures[service]; {
	case r.Facts.answers[id] == choice:
	case isUnknown && (namesPolicy || (choice == removeChoice && isAboutExcess(id))):
		plan.Ignoref("the answer to %s has no effect: no such policy has a wide rule", r.Facts.question(id))
	case isUnknown:
		plan.Ignoref("the answer to %s has no effect: there is no such question", r.Facts.question(id))
	case shared >= 0:
		plan.Waitf(id, "the answer to %s has no effect: a shared policy keeps it open; answer %s", r.Facts.question(id), r.Facts.question(asked[shared].ID))
	case x != nil && x.Excess > 0 && len(r.Facts.Own(service)) > 0:
		plan.Notef("the policies of %s have no wide rule; to remove those that stay unused: %s", r.Facts.Words.Name(service), r.PruneCommand())
	default:
		plan.Ignoref("the answer to %s has no effect: it has no policy with a wide rule", r.Facts.question(id))
	}
}

// planRecord returns the step that records answers which change no rule in the policies of some services.
func (r *Run) planRecord(ctx context.Context, services []string, answers []api.Answer) (plan Plan, err error) {
	if len(answers) == 0 {
		return plan, nil
	}
	results, err := r.rework(ctx, &plan, r.Opts.Out, api.Rework{Record: answers})
	if err != nil {
		return plan, err
	}
	if len(results[0].docs) == 0 {
		for _, a := range answers {
			reason := cmp.Or(results[0].Obstacle, "the files that have it are not applied yet")
			plan.Waitf(a.Question, "the answer to %s is not recorded: %s", r.Facts.question(a.Question), reason)
		}
		return plan, nil
	}

	step := &Step{Action: Revise, State: Planned, Services: services}
	step.expects = func(c api.Consequence) bool { return c.Kind == incomplete }
	for _, a := range answers {
		step.settles = append(step.settles, a.Question)
	}
	step.SetChange(Change{Docs: results[0].docs})
	plan.Steps, plan.Waits = []*Step{step}, nil
	return plan, nil
}

// implements reports whether a step does what an answer says.
func (s *Step) implements(id, choice string) bool {
	if isAboutExcess(id) {
		return slices.Contains(s.settles, id) || slices.Contains(s.absorbed, id)
	}
	isAboutStep := isAboutEnded(id) || slices.Contains(s.Services, proposal.ServiceOf(id))
	return isAboutStep && slices.ContainsFunc(s.Change.Docs, func(d Document) bool {
		p := ParseOne(d.Text)
		return p != nil && proposal.Recorded(p)[id] == choice
	})
}

// pendingAnswers returns the answers of this run that no policy records, and that no step has applied.
func (r *Run) pendingAnswers() proposal.Answers {
	pending := maps.Clone(r.Opts.Answers)
	maps.DeleteFunc(pending, func(id, choice string) bool {
		recorded := r.Facts.answers[id] == choice || slices.ContainsFunc(r.Facts.Policies, func(p ActivePolicy) bool {
			return p.Shadow() && p.parsed != nil && !isAboutExcess(id) && proposal.Recorded(p.parsed)[id] == choice
		})
		return recorded || slices.ContainsFunc(r.Report.Steps, func(s *Step) bool { return s.Taken() && s.implements(id, choice) })
	})
	return pending
}

// accountForAnswers gives a reason for each pending answer that has neither a step nor a reason yet.
func (r *Run) accountForAnswers() {
	pending := r.pendingAnswers()
	for _, id := range slices.Sorted(maps.Keys(pending)) {
		services := []string{proposal.ServiceOf(id)}
		if i := slices.IndexFunc(r.wide, func(w *excessQuestion) bool { return w.ID == id }); i >= 0 {
			services = r.wide[i].services
		}
		hasStep := slices.ContainsFunc(r.Report.Steps, func(s *Step) bool { return intersect(s.Services, services) })
		isBlocked := slices.ContainsFunc(r.Report.Services, func(s *Service) bool { return slices.Contains(services, s.Name) && len(s.Waits()) > 0 })
		isTried := slices.ContainsFunc(r.narrowings, func(t *narrowShadows) bool { return slices.Contains(t.settles, id) })

		switch {
		case r.IsForLookups(id), isAboutEnded(id):
		case slices.ContainsFunc(r.Report.Steps, func(s *Step) bool { return s.implements(id, pending[id]) }):
		case isTried || slices.ContainsFunc(r.Report.Plan.Waits, func(w Wait) bool { return w.Answer == id }):
		case hasStep || isBlocked || r.Written[id] == pending[id]:
			r.Report.Waitf(id, "the answer to %s waits for the other changes of %s", r.Facts.question(id), r.Facts.list(services))
		default:
			r.Report.Waitf(id, "the answer to %s has no effect: no rule can be generated for it", r.Facts.question(id))
			delete(r.Opts.Answers, id)
		}
	}
}
