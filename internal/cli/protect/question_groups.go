package protect

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
)

// grouped joins the questions about the published ports of each service. Any other question is alone.
func grouped(list []api.Question) (groups [][]api.Question) {
	for _, q := range list {
		i := slices.IndexFunc(groups, func(g []api.Question) bool { return g[0].Service == q.Service && g[0].Ports != "" })
		if i < 0 || q.Ports == "" {
			groups = append(groups, []api.Question{q})
		} else {
			groups[i] = append(groups[i], q)
		}
	}
	return groups
}

// takes reports whether an answer is valid for all of some questions.
func takes(group []api.Question, answer string) bool {
	_, _, isRange := proposal.Range(answer)
	return !slices.ContainsFunc(group, func(q api.Question) bool {
		isFree := (q.Networks && proposal.Networks(answer) != nil) || (isRange && proposal.IsAboutRange(q.ID))
		return !isFree && !slices.Contains(proposal.ChoiceNames(q), answer)
	})
}

// portChoices explains the answers about published ports.
var portChoices = [][2]string{
	{"outside", "outside (any address)"},
	{"nobody", "nobody"},
	{"addresses", "addresses (those seen so far)"},
	{"192.168.1.0/24", "a network such as 192.168.1.0/24"},
}

// choicesOf lists the answers that all of some questions take.
func choicesOf(group []api.Question) string {
	names := proposal.ChoiceNames(group[0])
	if group[0].Ports != "" {
		names = nil
		for _, c := range portChoices {
			if takes(group, c[0]) {
				names = append(names, c[1])
			}
		}
	}
	return enumerate(names, "or")
}

// describeGroup returns what the user needs to answer a group. It explains each choice once in a run.
func (r *run) describeGroup(group []api.Question) QuestionGroup {
	first := group[0]
	g := QuestionGroup{Answers: choicesOf(group), Risks: r.wideQuestion(first.ID).Risks}
	g.IsFirst = g.Answers != r.lastChoices
	r.lastChoices = g.Answers

	var ports, clients []string
	for _, q := range group {
		g.IDs, g.Texts = append(g.IDs, q.ID), append(g.Texts, q.Text)
		ports, clients = append(ports, q.Ports), ordered.Union(clients, r.Facts.Words.Names(q.Clients))
		g.Risks = append(g.Risks, r.Facts.RisksOfNobody(q)...)
	}
	if first.Ports != "" {
		g.Ports = fmt.Sprintf("%s %s (called by %s)",
			r.Facts.Words.Name(first.Service), strings.Join(ports, ", "), cmp.Or(rollout.List(clients), "no outside client"))
	}
	if proposal.ParseID(first.ID).Kind == proposal.Unidentified {
		g.Default = "Without an answer, these addresses are allowed."
	}

	for _, c := range first.Choices {
		if !slices.Contains(r.explained, c) {
			r.explained = append(r.explained, c)
			g.Choices = append(g.Choices, c)
		}
	}
	return g
}

// addQuestions adds the open questions, and one command that answers them all. On a terminal, prompts have taken their
// place, and a later run asks the premature ones, if there is such a run.
func (r *run) addQuestions(s *Summary) {
	open := slices.DeleteFunc(slices.Clone(r.Report.Questions), func(q api.Question) bool {
		isLastChance := r.Report.Done && r.wideQuestion(q.ID).Premature
		return !q.Open() || (r.terminal != nil && !isLastChance)
	})
	if len(open) == 0 {
		return
	}

	r.explained, r.lastChoices = nil, ""
	for _, group := range grouped(open) {
		g := r.describeGroup(group)
		for _, q := range group {
			isBlocking := r.Report.HasBlocker(func(b rollout.Blocker) bool { return b.Question == q.ID })
			for _, c := range q.Choices {
				if !isBlocking {
					g.Advice = append(g.Advice, r.invokedAdvice(r.Answering(q, c).Advice)...)
				}
			}
		}
		s.Questions = append(s.Questions, g)
	}
	for _, group := range grouped(r.followUps) {
		s.FollowUps = append(s.FollowUps, r.describeGroup(group))
	}
	s.AnswerAll = r.env.Platform().Invoked(r.AnswerAll(slices.Concat(open, r.followUps)))
}
