package protect

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
)

// alwaysAsked has the kinds of question that a terminal asks even if the plan does not depend on them.
var alwaysAsked = []string{proposal.Published, proposal.Wide, proposal.Proxy, proposal.Unidentified}

// askQuestions asks the questions about one service. An empty line leaves a question open.
func (r *run) askQuestions(list []api.Question) proposal.Answers {
	answers := proposal.Answers{}
	for _, group := range r.grouped(list) {
		q := group[0]
		if q.Required || r.Opts.Details || slices.Contains(alwaysAsked, proposal.ParseID(q.ID).Kind) {
			maps.Copy(answers, r.askGroup(group))
		}
	}
	return answers
}

// askNarrow implements [rollout.Run.AskNarrow].
func (r *run) askNarrow(findings []string) string {
	r.paragraph()
	for _, text := range findings {
		r.out().Prose("%s", text)
	}
	for {
		answer := r.ask("Allow only the calls that were seen? Type narrow, keep, or each to decide one by one:")
		if slices.Contains([]string{"", proposal.Narrow, proposal.Keep, rollout.EachChoice}, answer) {
			return answer
		}
		r.out().Prose("To decide later, press Enter.")
	}
}

// askGroup asks for one answer to all of some questions.
func (r *run) askGroup(group []api.Question) proposal.Answers {
	answers := proposal.Answers{}
	prompt := r.introduce(group)
	for {
		answer := r.ask(prompt)
		switch {
		case answer == "":
		case answer == rollout.EachChoice && group[0].Ports != "" && len(group) > 1:
			for _, q := range group {
				maps.Copy(answers, r.askGroup([]api.Question{q}))
			}
		case takes(group, answer):
			for _, q := range group {
				answers[q.ID] = answer
			}
		default:
			r.out().Prose("Type %s, or press Enter to decide later.", choicesOf(group))
			continue
		}
		return answers
	}
}

// grouped joins the questions about the published ports of each service. Any other question is alone.
func (r *run) grouped(list []api.Question) (groups [][]api.Question) {
	for _, q := range list {
		i := slices.IndexFunc(groups, func(g []api.Question) bool { return g[0].Service == q.Service && g[0].Ports != "" })
		if i < 0 || q.Ports == "" || r.Opts.Details {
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

// introduce prints what the user needs to answer a group, and returns the prompt for it. It explains each choice once.
func (r *run) introduce(group []api.Question) (prompt string) {
	q, choices := group[0], choicesOf(group)
	isNew := choices != r.lastChoices
	r.lastChoices = choices

	if q.Ports == "" || r.Opts.Details {
		r.paragraph()
		r.out().Prose("%s", q.Text)
		for _, c := range q.Choices {
			if !slices.Contains(r.explained, c) {
				r.explained = append(r.explained, c)
				r.out().Item(fmt.Sprintf("%s%-10s ", indent, c.Name+":"), "%s", c.Effect)
			}
		}
		return "Type " + choices + ":"
	}

	if isNew {
		r.paragraph()
		if r.terminal != nil {
			r.out().Prose("Who may call these ports from outside? Type %s.", choices)
		} else {
			r.out().Prose("Who may call these ports from outside? Answer %s.", choices)
		}
	}
	if len(group) > 1 && r.terminal != nil && !r.offeredEach {
		r.offeredEach = true
		r.out().Prose("To answer port by port, type each.")
	}

	var ports, clients []string
	for _, q := range group {
		ports, clients = append(ports, q.Ports), ordered.Union(clients, r.env.ShowAll(q.Clients))
	}
	return fmt.Sprintf("%s %s (called by %s):", r.env.Show(q.Service), strings.Join(ports, ", "), cmp.Or(rollout.List(clients), "no outside client"))
}

// printOpenQuestions prints the questions that a terminal has not shown already, and one command that answers them all.
func (r *run) printOpenQuestions() {
	open := slices.DeleteFunc(slices.Clone(r.Report.Questions), func(q api.Question) bool { return !q.Open() })
	if len(open) == 0 || r.terminal != nil {
		return
	}
	for i, list := range [][]api.Question{open, r.followUps} {
		if i > 0 && len(list) > 0 {
			r.paragraph()
			r.out().Prose("If you answer narrow, these need an answer too:")
			r.printed = false
		}
		for _, group := range r.grouped(list) {
			if prompt := r.introduce(group); group[0].Ports != "" && !r.Opts.Details {
				r.out().Item(indent, "%s", strings.TrimSuffix(prompt, ":"))
			}
		}
	}
	r.out().Item("To answer: ", "%s", r.AnswerAll(slices.Concat(open, r.followUps)))
}
