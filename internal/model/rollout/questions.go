package rollout

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/exposure"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// decide asks the questions that the next steps depend on, and puts them into the report. A required question without
// an answer blocks its service. Neither --yes nor --accept answers one.
func (r *Run) decide(ctx context.Context) error {
	all, err := r.decideWide(ctx)
	if err != nil {
		return err
	}
	for _, s := range r.Report.Services {
		if err := r.decideService(ctx, s); err != nil {
			return err
		}
		if len(r.Opts.Answers.Of(s.Name)) > 0 {
			questions, err := r.QuestionsOf(ctx, s.Name)
			if err != nil {
				return err
			}
			all = append(all, questions...)
			all = append(all, api.Question{ID: exposure.ServiceQuestion(s.Name), Choices: wideChoices})
		}
	}
	unasked, err := r.Opts.Answers.Check(all)
	for _, id := range unasked {
		r.Notef("the answer to %s has no effect: there is no such question", quote.Text(id))
		delete(r.Opts.Answers, id)
	}
	return err
}

// decideService raises the questions about one service, and blocks it for each required one that remains open.
func (r *Run) decideService(ctx context.Context, s *Service) error {
	if len(r.Facts.Own(s.Name)) > 0 {
		return r.decideRevision(ctx, s)
	}
	if s.Stage == Enforced && s.Next == "" && len(s.Blockers) == 0 && !r.isNarrowed(s.Name) {
		// Only shared policies isolate the service, so an answer needs a first policy of its own.
		questions, err := r.newlyAnswered(ctx, s.Name)
		if err != nil || len(questions) == 0 {
			return err
		}
		s.Next = Revise
	}
	if s.Next == "" {
		return nil
	}
	required, err := r.RaiseAll(ctx, s.Name)
	for _, q := range required {
		b := Blocker{Reason: "it needs an answer to the question " + quote.Text(q.ID), Question: q.ID}
		for _, c := range q.Choices {
			b.Commands = append(b.Commands, r.AnswerCommand(q, c))
		}
		s.Block(nil, b)
	}
	return err
}

// newlyAnswered returns the generator's questions about the peers of a service that this run answers.
func (r *Run) newlyAnswered(ctx context.Context, service string) ([]api.Question, error) {
	answers := r.Opts.Answers.Of(service)
	delete(answers, exposure.ServiceQuestion(service))
	if len(answers) == 0 {
		return nil, nil
	}
	questions, err := r.QuestionsOf(ctx, service)
	return slices.DeleteFunc(questions, func(q api.Question) bool { return answers[q.ID] == "" }), err
}

// RaiseAll raises the generator's questions about a service, and returns the required ones that remain open.
func (r *Run) RaiseAll(ctx context.Context, service string) (required []api.Question, err error) {
	questions, err := r.QuestionsOf(ctx, service)
	for _, q := range questions {
		raised := r.Raise(q)
		if raised.Open() && raised.Required {
			required = append(required, raised)
		}
	}
	return required, err
}

// Raise asks an open question if the user can be asked, and adds it to the report. It returns it with its answer.
func (r *Run) Raise(q api.Question) api.Question {
	if i := slices.IndexFunc(r.Report.Questions, func(raised api.Question) bool { return raised.ID == q.ID }); i >= 0 {
		return r.Report.Questions[i]
	}
	if q.Open() && r.Ask != nil {
		q.Answer = r.Ask(q)
		if q.Answer != "" {
			r.Opts.Answers[q.ID] = q.Answer
			clear(r.proposals) // they were generated without this answer
		}
	}
	r.Report.Questions = append(r.Report.Questions, q)
	return q
}

// AnswerCommand returns the command that answers a question.
func (r *Run) AnswerCommand(q api.Question, c api.Choice) string {
	return r.Command().Option("--answer", q.ID+"="+c.Name).String()
}

// decidedAgainst reports whether the user has answered that an edge should be denied, so that no step needs to keep it.
func (r *Run) decidedAgainst(ctx context.Context, e api.Edge) bool {
	// An answer can deny only outside clients. Previews and proposals name those differently, so only the port is compared.
	if isService := strings.Contains(e.Client, "/"); isService || !r.Opts.Selects(e.Server) {
		return false
	}
	questions, _ := r.QuestionsOf(ctx, e.Server) // on an error there are no questions, so the edge counts as broken
	samePort := func(c api.Connection) bool { return c.Protocol == e.Protocol && c.Port == e.Port }
	return slices.ContainsFunc(questions, func(q api.Question) bool { return Denies(q) && slices.ContainsFunc(q.Evidence, samePort) })
}

// Denies reports whether the answer to a question denies the connections that led to it.
func Denies(q api.Question) bool {
	return slices.ContainsFunc(q.Choices, func(c api.Choice) bool { return c.Name == q.Answer && c.Denies })
}

// Preview previews a change. The result omits the broken edges that the user has decided against, and those that are
// blocked with or without the change, such as the undecided calls of a trial that has ended.
func (r *Run) Preview(ctx context.Context, request api.ApplyRequest) (api.Preview, error) {
	p, err := r.Advisor.Preview(ctx, request)
	keepsModes := request.Mode == "" && len(request.ModeLabels) == 0
	p.Breaks = slices.DeleteFunc(p.Breaks, func(row api.PreviewRow) bool {
		blockedAnyway := row.Already && keepsModes
		return blockedAnyway || r.decidedAgainst(ctx, row.Edge)
	})
	return p, err
}

// pendingAnswers returns the answers of this run that no step has recorded yet, in the form ID=CHOICE.
func (r *Run) pendingAnswers() []string {
	pending := maps.Clone(r.Opts.Answers)
	for _, step := range r.Report.Steps {
		if step.State == Applied && step.Action != Update {
			maps.DeleteFunc(pending, func(id, _ string) bool {
				if strings.HasPrefix(id, exposure.ServiceQuestion("")) {
					return slices.Contains(step.settles, id)
				}
				return slices.Contains(step.Services, proposal.ServiceOf(id))
			})
		}
	}
	return pending.List()
}
