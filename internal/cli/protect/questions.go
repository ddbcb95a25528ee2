package protect

import (
	"maps"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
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
	var wide, others, skipped []api.Question
	for _, q := range list {
		switch kind := proposal.ParseID(q.ID).Kind; {
		case q.Open() && slices.Contains(r.asked, q.ID) && r.holdsBackAnswers(q):
			skipped = append(skipped, q)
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
	if answers := r.askAgain(skipped); len(answers) > 0 {
		return answers
	}
	if len(wide) > 1 {
		return r.askTogether(wide)
	}
	return r.askEach(wide)
}

// holdsBackAnswers reports whether a question keeps the run from storing a typed answer, and the user was not told so yet.
// An answer is stored in the policy of its service, which waits for all required ones.
func (r *run) holdsBackAnswers(q api.Question) bool {
	return q.Required && slices.Contains(r.answered, q.Service) && !slices.Contains(r.askedAgain, q.ID)
}

// askAgain repeats the questions that hold back other answers.
func (r *run) askAgain(list []api.Question) proposal.Answers {
	answers := proposal.Answers{}
	for _, q := range list {
		r.askedAgain = append(r.askedAgain, q.ID)
		r.paragraph()
		r.screen().Prose("Your other answers for %s can be stored only together with this one. To decide them all later, press Enter.",
			r.Facts.Words.Name(q.Service))
		maps.Copy(answers, r.askGroup([]api.Question{q}))
	}
	return answers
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
	for _, group := range grouped(list) {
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
			r.screen().Prose("%s", text)
		}
		for _, direction := range wide.Open {
			open[direction] = append(open[direction], r.Facts.Words.Name(q.Service))
		}
	}
	for _, direction := range slices.Backward(slices.Sorted(maps.Keys(open))) { // ingress first
		r.screen().Prose("%s", rollout.OpenText(direction, open[direction]))
	}
	for _, risk := range distinct(risks) {
		r.screen().Warning("risk: ", "%s", risk)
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
				r.answered = append(r.answered, q.Service)
			}
			return answers
		}
		r.screen().Prose("To decide later, press Enter.")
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
				r.answered = append(r.answered, q.Service)
			}
		default:
			r.screen().Prose("Type %s, or press Enter to decide later.", choicesOf(group))
			continue
		}
		return answers
	}
}

// introduce prints what the user needs to answer a group, and returns the prompt for it.
func (r *run) introduce(group []api.Question) (prompt string) {
	g := r.describeGroup(group)
	if g.Ports == "" || g.IsFirst {
		r.paragraph()
	}
	printQuestion(r.screen(), g, "Type")
	if g.Ports == "" {
		return "Type " + g.Answers + ":"
	}

	if len(group) > 1 && !r.offeredEach {
		r.offeredEach = true
		r.screen().Prose("To answer port by port, type each.")
	}
	return g.Ports + ":"
}
