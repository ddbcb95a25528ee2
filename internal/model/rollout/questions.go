package rollout

import (
	"context"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
)

// decide raises the questions that the next steps depend on. A required question without an answer blocks its service.
// Neither --yes nor --accept answers one.
func (r *Run) decide(ctx context.Context) (plan Plan, err error) {
	if err := r.offerAnswersAboutRuns(); err != nil {
		return plan, err
	}
	asked, err := r.decideWide(ctx, &plan)
	if err != nil {
		return plan, err
	}
	for _, s := range r.Report.Services {
		if err := r.decideService(ctx, &plan, s); err != nil {
			return plan, err
		}
	}
	err = r.checkAnswers(ctx, &plan, asked)
	return plan, err
}

// decideService raises the questions about one service, and blocks it for each required one that remains open.
func (r *Run) decideService(ctx context.Context, plan *Plan, s *Service) error {
	if len(r.Facts.Own(s.Name)) > 0 {
		return r.decideRevision(ctx, plan, s)
	}
	if s.Stage == Enforced && s.Next == "" && len(s.Blockers) == 0 && !r.isNarrowed(s.Name) {
		// Only shared policies isolate the service, so an answer needs a first policy of its own.
		if v, err := r.revisionOf(ctx, s.Name); v == nil {
			return err
		}
		s.Next = Revise
	}
	if s.Next == "" || s.urgent {
		return nil
	}
	required, err := r.raiseAll(ctx, plan, s.Name)
	for _, q := range required {
		var answers []Suggestion
		for _, c := range q.Choices {
			answers = append(answers, r.Answering(q, c))
		}
		s.Block(nil, Blocker{Reason: "it needs an answer to the question " + r.Facts.question(q.ID), Question: q.ID, Remedies: remedies(answers...)})
	}
	return err
}

// decideRevision handles the questions about a service that has active policies. The user has already chosen those
// policies, so the generator's questions are raised only if the user agrees to narrow them. If there is a new answer, the
// next step of the service is a revision.
func (r *Run) decideRevision(ctx context.Context, plan *Plan, s *Service) error {
	if s.Next == Update {
		return nil
	}
	if r.isNarrowed(s.Name) {
		return r.reviseBeforeNarrowing(ctx, s)
	}

	// Whether a service is a proxy matters even if its policy allows all current traffic, because a proxy's call to the
	// backend of a new route would be denied.
	questions, err := r.questionsOf(ctx, s.Name)
	if err != nil {
		return err
	}
	for _, q := range questions {
		if q.Open() && proposal.ParseID(q.ID).Kind == proposal.Proxy {
			plan.raise(q)
		}
	}

	v, err := r.revisionOf(ctx, s.Name)
	if v != nil {
		s.Next = Revise
	}
	return err
}

// reviseBeforeNarrowing leaves the new answers about a service to its narrowing, unless they allow calls that its
// policies would begin to block in the meantime. The same run then begins the narrowing; see [Run.afterRevision].
func (r *Run) reviseBeforeNarrowing(ctx context.Context, s *Service) error {
	if s.Stage == Enforced {
		return nil
	}
	v, err := r.revisionOf(ctx, s.Name)
	if v == nil {
		return err
	}

	rules := api.Addition{Service: s.Name, YAML: v.generated.Text, Permissions: v.permissions()}
	_, opening, err := r.splitByEffect(ctx, []api.Addition{rules})
	if len(opening) > 0 {
		s.Next = Revise
	}
	return err
}

// raiseAll raises the generator's questions that the policy of a service depends on, and returns the required ones that
// are open.
func (r *Run) raiseAll(ctx context.Context, plan *Plan, service string) ([]api.Question, error) {
	namespace, _ := Split(service)
	p, err := r.propose(ctx, proposalKey{namespace: namespace})
	questions := slices.DeleteFunc(slices.Clone(p.Questions), func(q api.Question) bool {
		callsRange := proposal.IsAboutRange(q.ID) && r.Opts.Selects(q.Service) &&
			slices.ContainsFunc(q.Evidence, func(c api.Connection) bool { return c.Client == service })
		return q.Service != service && !callsRange
	})

	plan.raise(questions...)
	return slices.DeleteFunc(questions, func(q api.Question) bool { return !q.Open() || !q.Required }), err
}

// raise adds the questions that a plan lacks.
func (p *Plan) raise(questions ...api.Question) {
	for _, q := range questions {
		if !slices.ContainsFunc(p.Questions, func(known api.Question) bool { return known.ID == q.ID }) {
			p.Questions = append(p.Questions, q)
		}
	}
}

// FollowUps returns the questions that the answer "narrow" would raise, so that one command can answer both. They are not
// in the report, because no step depends on them yet.
func (r *Run) FollowUps(ctx context.Context) (out []api.Question) {
	var services []string
	for _, w := range r.undecided {
		services = ordered.Union(services, w.services)
	}
	for _, service := range services {
		questions, _ := r.questionsOf(ctx, service) // the run that needs them reports the error
		for _, q := range questions {
			raised := slices.ContainsFunc(r.Report.Questions, func(known api.Question) bool { return known.ID == q.ID })
			if q.Open() && q.Required && !raised {
				out = append(out, q)
			}
		}
	}
	return out
}

// AnswerAll returns the command that answers some questions, with the word CHOICE for each answer.
func (r *Run) AnswerAll(questions []api.Question) string {
	c := r.Command()
	for _, q := range questions {
		c = c.Option("--answer", q.ID+"=CHOICE")
	}
	return r.Facts.Shown(c)
}

// decidedAgainst reports whether the user has answered that an edge should be denied, so that no step needs to keep it.
// No answer decides about a call that a node may have forwarded for pods; hidden then describes those.
func (r *Run) decidedAgainst(ctx context.Context, e api.Edge) (denied bool, hidden []string) {
	// An answer can deny only outside clients.
	if isService := strings.Contains(e.Client, "/"); isService || !r.Opts.Selects(e.Server) {
		return false, nil
	}
	node, isOtherNode := identity.NodeName(e.Client)
	questions, _ := r.questionsOf(ctx, e.Server) // on an error there are no questions, so the edge counts as broken
	for _, q := range questions {
		if !decidesClient(q, e) {
			continue
		}
		if hidden := r.Facts.hiddenClients(q, node); isOtherNode && len(hidden) > 0 {
			return false, hidden
		}
		denied = denied || denies(q)
	}
	return denied, nil
}

// decidesClient reports whether a question decides about the outside client of an edge. One about unidentified clients decides
// about their addresses, and any other about all clients of its ports. The API server has rules of its own, and so do
// nodes, unless they forward the port.
func decidesClient(q api.Question, e api.Edge) bool {
	if e.Client == identity.APIServerName || keepsAddresses(q) && isNode(e.Client) {
		return false
	}
	byAddress := proposal.ParseID(q.ID).Kind == proposal.Unidentified
	return slices.ContainsFunc(q.Evidence, func(c api.Connection) bool {
		return c.Protocol == e.Protocol && c.Port == e.Port && (!byAddress || c.Client == e.Client)
	})
}

// keepsAddresses reports whether a question is about a port whose outside clients arrive with their own addresses. A call
// from a node is then its own, or that of one of its workloads.
func keepsAddresses(q api.Question) bool { return q.Networks }

// denies reports whether the answer to a question denies the connections that led to it, or those outside
// of some networks.
func denies(q api.Question) bool {
	return proposal.Networks(q.Answer) != nil ||
		slices.ContainsFunc(q.Choices, func(c api.Choice) bool { return c.Name == q.Answer && c.Denies })
}
