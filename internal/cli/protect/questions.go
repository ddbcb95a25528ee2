package protect

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/proposal"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// decide asks the questions that the next steps depend on, and puts them into the report. A required question without
// an answer blocks its service. Neither --yes nor --accept answers one.
func (r *run) decide(ctx context.Context) error {
	var all []api.Question
	for _, s := range r.report.Services {
		if err := r.decideService(ctx, s); err != nil {
			return err
		}
		if len(r.opts.Answers.Of(s.Name)) > 0 {
			questions, err := r.questionsOf(ctx, s.Name)
			if err != nil {
				return err
			}
			all = append(all, questions...)
			all = append(all, wideQuestion(s.Name, nil))
		}
	}
	unasked, err := r.opts.Answers.Check(all)
	for _, id := range unasked {
		r.notef("the answer to %s has no effect: there is no such question", quote.Text(id))
		delete(r.opts.Answers, id)
	}
	return err
}

// decideService raises the questions about one service, and blocks it for each required one that remains open.
func (r *run) decideService(ctx context.Context, s *Service) error {
	if len(r.facts.own(s.Name)) > 0 {
		return r.decideRevision(ctx, s)
	}
	if s.Next == "" {
		return nil
	}
	required, err := r.raiseAll(ctx, s.Name)
	for _, q := range required {
		b := Blocker{Reason: "it needs an answer to the question " + quote.Text(q.ID), Question: q.ID}
		for _, c := range q.Choices {
			b.Commands = append(b.Commands, r.answerCommand(q, c))
		}
		s.block(nil, b)
	}
	return err
}

// raiseAll raises the generator's questions about a service, and returns the required ones that remain open.
func (r *run) raiseAll(ctx context.Context, service string) (required []api.Question, err error) {
	questions, err := r.questionsOf(ctx, service)
	for _, q := range questions {
		raised := r.raise(q)
		if raised.Open() && raised.Required {
			required = append(required, raised)
		}
	}
	return required, err
}

// raise asks an open question if there is a terminal, and adds it to the report. It returns it with its answer.
func (r *run) raise(q api.Question) api.Question {
	if i := slices.IndexFunc(r.report.Questions, func(raised api.Question) bool { return raised.ID == q.ID }); i >= 0 {
		return r.report.Questions[i]
	}
	if q.Open() && r.terminal != nil {
		r.printQuestion(q)
		q.Answer = r.askChoice(q)
		if q.Answer != "" {
			r.opts.Answers[q.ID] = q.Answer
			clear(r.proposals) // they were generated without this answer
		}
	}
	r.report.Questions = append(r.report.Questions, q)
	return q
}

// askChoice returns the name of the choice that the user enters, or "" for an empty line.
func (r *run) askChoice(q api.Question) string {
	names := proposal.ChoiceNames(q)
	for {
		answer := r.ask(quote.Text(strings.Join(names, ", ")) + ", or Enter to decide later:")
		if answer == "" || slices.Contains(names, answer) {
			return answer
		}
	}
}

func (r *run) answerCommand(q api.Question, c api.Choice) string {
	return r.command("--answer " + quote.Shell(q.ID+"="+c.Name))
}

func (r *run) printQuestion(q api.Question) {
	r.printf("\nquestion  %s\n", quote.Text(q.Text))
	for _, c := range q.Choices {
		r.printf("  %-10s %s\n", quote.Text(c.Name)+":", quote.Text(c.Effect))
	}
}

// printOpenQuestions prints the questions that a terminal has not shown already. The blocker of a required question
// has its commands.
func (r *run) printOpenQuestions() {
	for _, q := range r.report.Questions {
		if !q.Open() || r.terminal != nil {
			continue
		}
		r.printQuestion(q)
		if !r.report.hasBlocker(func(b Blocker) bool { return b.Question == q.ID }) {
			r.printf("  to answer: %s\n", r.answerCommand(q, api.Choice{Name: "CHOICE"}))
		}
	}
}

// decidedAgainst reports whether the user has answered that an edge should be denied, so that no step needs to keep it.
func (r *run) decidedAgainst(ctx context.Context, e api.Edge) bool {
	// An answer can deny only outside clients. Previews and proposals name those differently, so only the port is compared.
	if isService := strings.Contains(e.Client, "/"); isService || !r.opts.Selects(e.Server) {
		return false
	}
	questions, _ := r.questionsOf(ctx, e.Server) // on an error there are no questions, so the edge counts as broken
	samePort := func(c api.Connection) bool { return c.Protocol == e.Protocol && c.Port == e.Port }
	return slices.ContainsFunc(questions, func(q api.Question) bool { return denies(q) && slices.ContainsFunc(q.Evidence, samePort) })
}

// denies reports whether the answer to a question denies the connections that led to it.
func denies(q api.Question) bool {
	return slices.ContainsFunc(q.Choices, func(c api.Choice) bool { return c.Name == q.Answer && c.Denies })
}

// preview previews a change. The result omits the broken edges that the user has decided against, and those that are
// blocked with or without the change, such as the undecided calls of a trial that has ended.
func (r *run) preview(ctx context.Context, request api.ApplyRequest) (api.Preview, error) {
	p, err := r.client.Preview(ctx, request)
	keepsModes := request.Mode == "" && len(request.ModeLabels) == 0
	p.Breaks = slices.DeleteFunc(p.Breaks, func(row api.PreviewRow) bool {
		blockedAnyway := row.Already && keepsModes
		return blockedAnyway || r.decidedAgainst(ctx, row.Edge)
	})
	return p, err
}

// pendingAnswers returns the answers of this run that no step has recorded yet, in the form ID=CHOICE.
func (r *run) pendingAnswers() []string {
	pending := maps.Clone(r.opts.Answers)
	for _, step := range r.report.Steps {
		if step.State == Applied && step.Action != Update {
			maps.DeleteFunc(pending, func(id, _ string) bool { return slices.Contains(step.Services, proposal.ServiceOf(id)) })
		}
	}
	return pending.List()
}
