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
var alwaysAsked = []string{proposal.Published, proposal.Proxy, proposal.Unidentified}

// eachChoice answers a joint question by asking its parts.
const eachChoice = "each"

// askQuestions asks those open questions of a plan that are new, and returns the answers. An empty line leaves a question
// open. The other answers decide whether this run can store one about excess, so those questions come last.
func (r *run) askQuestions(list []api.Question) proposal.Answers {
	if r.terminal == nil {
		return nil
	}
	var wide, others []api.Question
	for _, q := range list {
		switch kind := proposal.ParseID(q.ID).Kind; {
		case !q.Open() || slices.Contains(r.asked, q.ID):
		case kind == proposal.Wide && !r.wideQuestion(q.ID).Premature:
			wide = append(wide, q)
		case kind != proposal.Wide && (q.Required || r.flags.Details || slices.Contains(alwaysAsked, kind)):
			others = append(others, q)
		}
	}

	if answers := r.askEach(others); len(answers) > 0 {
		return answers
	}
	if len(wide) > 1 {
		return r.askTogether(wide)
	}
	return r.askEach(wide)
}

// wideQuestion returns the description of a question about excess. It is zero for any other question.
func (r *run) wideQuestion(id string) rollout.WideQuestion {
	for _, q := range r.Report.WideQuestions {
		if q.ID == id {
			return q
		}
	}
	return rollout.WideQuestion{}
}

func (r *run) askEach(list []api.Question) proposal.Answers {
	answers := proposal.Answers{}
	for _, group := range r.grouped(list) {
		maps.Copy(answers, r.askGroup(group))
	}
	return answers
}

// askTogether asks for one answer to several questions about excess.
func (r *run) askTogether(list []api.Question) proposal.Answers {
	var risks []string
	open := map[string][]string{} // services, by direction
	r.paragraph()
	for _, q := range list {
		r.asked = append(r.asked, q.ID)
		wide := r.wideQuestion(q.ID)
		risks = append(risks, wide.Risks...)
		for _, text := range wide.Policies {
			r.out().Prose("%s", text)
		}
		for _, direction := range wide.Open {
			open[direction] = append(open[direction], r.Facts.Words.Name(q.Service))
		}
	}
	for _, direction := range slices.Backward(slices.Sorted(maps.Keys(open))) { // ingress first
		r.out().Prose("%s", rollout.OpenText(direction, open[direction]))
	}
	for _, risk := range distinct(risks) {
		r.out().Warning("risk: ", "%s", risk)
	}

	for {
		switch answer := r.ask("Allow only the calls that were seen? Type narrow, keep, or each to decide one by one:"); answer {
		case "":
			return nil
		case eachChoice:
			return r.askEach(list)
		case proposal.Narrow, proposal.Keep:
			answers := proposal.Answers{}
			for _, q := range list {
				answers[q.ID] = answer
			}
			return answers
		}
		r.out().Prose("To decide later, press Enter.")
	}
}

// askGroup asks for one answer to all of some questions.
func (r *run) askGroup(group []api.Question) proposal.Answers {
	answers := proposal.Answers{}
	for _, q := range group {
		r.asked = append(r.asked, q.ID)
	}
	prompt := r.introduce(group)
	for {
		answer := r.ask(prompt)
		switch {
		case answer == "":
		case answer == eachChoice && group[0].Ports != "" && len(group) > 1:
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
		if i < 0 || q.Ports == "" || r.flags.Details {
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

	if q.Ports == "" || r.flags.Details {
		r.paragraph()
		r.out().Prose("%s", q.Text)
		for _, c := range q.Choices {
			if !slices.Contains(r.explained, c) {
				r.explained = append(r.explained, c)
				r.out().Item(fmt.Sprintf("%s%-10s ", indent, c.Name+":"), "%s", c.Effect)
			}
		}
		for _, risk := range r.wideQuestion(q.ID).Risks {
			r.out().Warning("risk: ", "%s", risk)
		}
		if proposal.ParseID(q.ID).Kind == proposal.Unidentified {
			r.out().Prose("Without an answer, these addresses are allowed.")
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
			if prompt := r.introduce(group); group[0].Ports != "" && !r.flags.Details {
				r.out().Item(indent, "%s", strings.TrimSuffix(prompt, ":"))
			}
		}
	}
	r.out().Item("To answer: ", "%s", r.AnswerAll(slices.Concat(open, r.followUps)))
}
