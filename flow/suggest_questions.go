package flow

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// questionKinds has a function for each kind of question, which returns the questions about one service. To add a kind,
// add its function here: the commands, the summary and the recording of answers work for all of them.
var questionKinds = []func(*suggester, identity.Service) []question{
	(*suggester).askRanges,
	(*suggester).askPublished,
	(*suggester).askUnidentified,
	(*suggester).askShared,
	(*suggester).askRuns,
	(*suggester).askScraper,
	(*suggester).askProxy,
	(*suggester).askHosts,
}

// question is a decision about some edges of one service. Until it is answered, they get their usual rules.
type question struct {
	kind     string
	port     ports     // zero if it is about the whole service; without a number if it is about a protocol
	span     portRange // if set, the rules of its choices have this range, which begins with port
	text     string
	dir      policy.Direction
	edges    []*Edge
	choices  []choice
	networks bool   // see api.Question
	required bool   // see api.Question
	assumed  string // see api.Question

	published  string   // see api.Question.Ports
	clients    []string // see api.Question
	forwarded  []string // see api.Question
	unreported bool     // see api.Question

	meanwhile []need // further rules while it is unanswered

	id     string // set by questionsOf
	answer string // the name of the choice; set by questionsOf, and empty if the question is unanswered
}

// choice is an answer and its rules.
type choice struct {
	name     string
	effect   string
	replaces bool   // the edges of the question get no rules of their own
	needs    []need // further rules; each must have a reason

	covers func(e *Edge, server End) bool // like replaces, for single servers; may be nil
}

func (c *choice) denies() bool { return c.replaces && len(c.needs) == 0 }

// questionsOf returns the questions about a service, with their answers.
func (s *suggester) questionsOf(svc identity.Service) []question {
	list, known := s.questions[svc]
	if known {
		return list
	}
	for _, ask := range questionKinds {
		for _, q := range ask(s, svc) {
			q.id = proposal.ID(q.kind, svc, q.portID())
			q.assumed = cmp.Or(q.assumed, s.assumeUnasked(svc, &q))
			if s.ObservedOnly {
				q.assumed = ""
				q.choices = slices.DeleteFunc(q.choices, func(c choice) bool { return len(c.needs) > 0 })
			}
			for _, answer := range []string{s.recorded[q.id], s.Answers[q.id]} { // a new answer overrides a recorded one
				if q.choice(answer) != nil {
					q.answer = answer
				} else if answer != "" {
					q.assumed = "" // the choice is no longer offered, and an assumption must not overrule it
				}
			}
			list = append(list, q)
		}
	}
	s.questions[svc] = list
	return list
}

func (q *question) portID() string {
	if q.port == (ports{}) {
		return ""
	}
	if proposal.IsAboutRange(q.kind) {
		return q.port.protocol.String()
	}
	return fmt.Sprintf("%s/%d", q.port.protocol, q.port.port)
}

func (q *question) choice(name string) *choice {
	if i := slices.IndexFunc(q.choices, func(c choice) bool { return c.name == name }); i >= 0 {
		return &q.choices[i]
	}
	return nil
}

// addAnswers adds the needs of the answered questions of a service, and returns the edges that they replace.
func (s *suggester) addAnswers(set needSet, svc identity.Service, dir policy.Direction) (replaced map[*Edge]bool) {
	replaced = map[*Edge]bool{}
	for _, q := range s.questionsOf(svc) {
		c := q.choice(cmp.Or(q.answer, q.assumed))
		if c == nil && !s.ObservedOnly {
			c = &choice{needs: q.meanwhile}
		}
		if c == nil || q.dir != dir {
			continue
		}
		for _, e := range q.edges {
			replaced[e] = replaced[e] || c.replaces
		}
		for _, n := range c.needs {
			n.edges = q.edges
			n.question = q.id
			if q.span != (portRange{}) {
				n.ports, n.span = nil, q.span
			}
			set.addNeed(n)
		}
	}
	return replaced
}

// deniesByAnswer reports whether the user has decided against some traffic of a direction, which must then be isolated.
func (s *suggester) deniesByAnswer(svc identity.Service, dir policy.Direction) bool {
	return slices.ContainsFunc(s.questionsOf(svc), func(q question) bool {
		c := q.choice(q.answer)
		return q.dir == dir && c != nil && c.denies()
	})
}

// noteQuestions adds the questions about a service to its suggestion, and records their answers in its policy. An
// earlier answer stays recorded even if its evidence has expired, so that the question is not asked twice.
func (s *suggester) noteQuestions(suggestion *Suggestion) {
	answers := s.recorded.Of(suggestion.Service.String())
	for _, q := range s.questionsOf(suggestion.Service) {
		if q.answer != "" {
			answers[q.id] = q.answer
		}
		if s.ObservedOnly { // no questions are asked, because all choices that widen a rule are excluded
			if q.answer == "" {
				delete(answers, q.id)
			}
			continue
		}
		row := q.row(suggestion.Service)
		if row.Open() && row.Required {
			suggestion.Policy.Comment = append(suggestion.Policy.Comment,
				clean("Undecided: "+row.Text),
				clean("Generate again with "+proposal.Flag(row)),
			)
		}
		suggestion.Questions = append(suggestion.Questions, row)
	}
	s.askWide(suggestion, answers)
	maps.Copy(answers, s.recorded.AboutEnded(suggestion.Service.Namespace))
	maps.Copy(answers, proposal.Answers(s.Answers).AboutEnded(suggestion.Service.Namespace))
	if len(answers) > 0 {
		suggestion.Policy.Annotations = map[string]string{proposal.Annotation: answers.AnnotationValue(suggestion.Service.Namespace)}
	}
}

func (q *question) row(svc identity.Service) api.Question {
	out := api.Question{
		ID:         q.id,
		Service:    svc.String(),
		Direction:  q.dir.String(),
		Text:       q.text,
		Evidence:   connections(q.edges),
		Ports:      q.published,
		Clients:    q.clients,
		Forwarded:  q.forwarded,
		Unreported: q.unreported,
		Networks:   q.networks,
		Required:   q.required,
		Answer:     q.answer,
		Assumed:    q.assumed,
	}
	for _, c := range q.choices {
		out.Choices = append(out.Choices, api.Choice{Name: c.name, Effect: c.effect, Denies: c.denies()})
	}
	return out
}

// byPort groups the edges for which wanted is true by their port. The groups are sorted by port.
func byPort(edges []*Edge, wanted func(*Edge) bool) (out [][]*Edge) {
	edges = filter(edges, wanted)
	slices.SortStableFunc(edges, func(a, b *Edge) int { return portOf(a).compare(portOf(b)) })
	for i, e := range edges {
		if i == 0 || portOf(e) != portOf(edges[i-1]) {
			out = append(out, nil)
		}
		out[len(out)-1] = append(out[len(out)-1], e)
	}
	return out
}
