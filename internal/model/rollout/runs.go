package rollout

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
)

// A policy for one run of a job would never select a later workload, and an ended run would wait forever for traffic. Names
// only suggest such runs, because a number may also be a year or a customer, so the user is asked.

// The choices of the question [proposal.Ended], whose ID names any one of the services.
const (
	endedServices = "services"
	endedRuns     = "runs"
)

const maxListedRuns = 3

func isAboutEnded(id string) bool { return proposal.ParseID(id).Kind == proposal.Ended }

// sortOutRuns removes the single runs of jobs from the selected services, unless they are named or enforced. It adds the
// questions and notes to the report, and returns the blockers of the services that stay.
func (f *Facts) sortOutRuns(r *Report, selected []api.ServiceMode, o *Options) ([]api.ServiceMode, map[string]Blocker) {
	if o.Namespace == "" && !o.All {
		return selected, nil
	}
	answers := f.answersByJob(o.Answers)

	var rest []api.ServiceMode
	ended, undecided := map[string][]string{}, map[string][]string{} // by job
	for _, m := range selected {
		job, learning := f.jobOf(m.Service), f.Learning[m.Service]
		switch stage, _ := f.stage(m, o); {
		case learning.RunOf == "" || stage == Enforced || learning.CertainRun && m.Workloads > 0:
		case learning.CertainRun || answers[job] == endedRuns && len(f.Own(m.Service)) == 0:
			ended[job] = append(ended[job], m.Service)
			continue
		case stage == Learning && len(f.Own(m.Service)) == 0 && answers[job] != endedServices:
			undecided[job] = append(undecided[job], m.Service)
		}
		rest = append(rest, m)
	}

	blockers := map[string]Blocker{}
	block := func(services []string, b Blocker) {
		for _, service := range services {
			blockers[service] = b
		}
	}
	for _, job := range slices.Sorted(maps.Keys(undecided)) {
		q := f.askAboutRuns(undecided[job])
		r.raise(q)
		block(undecided[job], Blocker{Reason: "it needs an answer to the question " + f.question(q.ID), Question: q.ID})
	}
	for _, job := range slices.Sorted(maps.Keys(ended)) {
		runs := ended[job]
		advice := directory.RunAdvice(f.Learning[runs[0]].RunOf)
		if len(rest) == 0 { // the run has achieved nothing, so it must not be done
			block(runs, because(Sayf("a policy for one run would not select the next one; %s", advice)))
		} else {
			r.Notef("%s", Sayf("single runs of a job get no policy unless you name them: %s; %s", count.List(f.Words.Names(runs), maxListedRuns), advice))
		}
	}
	if len(rest) == 0 {
		return selected, blockers
	}
	return rest, blockers
}

// answersByJob returns the answers about ended runs that policies record, or that are given now.
func (f *Facts) answersByJob(given proposal.Answers) map[string]string {
	out := map[string]string{}
	add := func(answers proposal.Answers) {
		for _, id := range slices.Sorted(maps.Keys(answers)) {
			if isAboutEnded(id) {
				out[f.jobOf(proposal.ServiceOf(id))] = answers[id]
			}
		}
	}
	for _, p := range f.Policies {
		if p.parsed != nil {
			add(proposal.Recorded(p.parsed))
		}
	}
	add(given)
	return out
}

// jobOf returns the namespace and the name of the job of which a service may be a run.
func (f *Facts) jobOf(service string) string {
	namespace, _ := Split(service)
	return namespace + "/" + f.Learning[service].RunOf
}

func (f *Facts) askAboutRuns(services []string) api.Question {
	return api.Question{
		ID: proposal.Ended + ":" + services[0], Service: services[0], Required: true,
		Text: fmt.Sprintf("Will %s run again under the same name? The name suggests one run of a job, or one deployment.",
			count.List(f.Words.Names(services), maxListedRuns)),
		Choices: []api.Choice{
			{Name: endedServices, Effect: "yes; write a policy for each"},
			{Name: endedRuns, Effect: "no; write none, so that the next run is not restricted; " + directory.RunAdvice(f.Learning[services[0]].RunOf)},
		},
	}
}

// offerAnswersAboutRuns checks the answers about ended runs, and adds the possible ones to the blockers of the open questions.
func (r *Run) offerAnswersAboutRuns() error {
	for id, choice := range r.Opts.Answers {
		if isAboutEnded(id) && choice != endedServices && choice != endedRuns {
			return fmt.Errorf("answer %s=%s: want one of %s, %s", r.Facts.showID(id), choice, endedServices, endedRuns)
		}
	}
	for _, q := range r.Report.Questions {
		for _, s := range r.Report.Services {
			if isAboutEnded(q.ID) && len(s.Blockers) > 0 && s.Blockers[0].Question == q.ID {
				s.Blockers[0].Remedies = remedies(r.Answering(q, q.Choices[0]), r.Answering(q, q.Choices[1]))
			}
		}
	}
	return nil
}

// planEnded returns the step that records the answers about ended runs, unless another step writes a policy that has them.
func (r *Run) planEnded(ctx context.Context) (plan Plan, err error) {
	var services []string
	var answers []api.Answer
	pending := r.pendingAnswers()
	for _, id := range slices.Sorted(maps.Keys(pending)) {
		if !isAboutEnded(id) || slices.ContainsFunc(r.Report.Steps, func(s *Step) bool { return s.implements(id, pending[id]) }) {
			continue
		}
		namespace, _ := Split(proposal.ServiceOf(id))
		canHold := func(s *Service) bool {
			own, _ := Split(s.Name)
			isBusy := slices.ContainsFunc(r.Report.Steps, func(step *Step) bool { return len(step.Change.Docs) > 0 && slices.Contains(step.Services, s.Name) })
			return own == namespace && len(r.Facts.Own(s.Name)) > 0 && !isBusy
		}
		if i := slices.IndexFunc(r.Report.Services, canHold); i >= 0 {
			holder := r.Report.Services[i].Name
			services = ordered.Union(services, []string{holder})
			answers = append(answers, api.Answer{Service: holder, Question: id, Choice: pending[id]})
		}
	}
	return r.planRecord(ctx, services, answers)
}
