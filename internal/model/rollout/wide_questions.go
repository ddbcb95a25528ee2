package rollout

import (
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/exposure"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// This file words the questions about excess, and decides when a user is asked.

// EachChoice answers a joint question by asking its parts.
const EachChoice = "each"

// onlyPatches says what the answer narrow does for the policies of a chart or a GitOps controller.
const onlyPatches = "Where another tool manages a policy, you get a patch for it."

func (r *Run) wideChoices() []api.Choice {
	trial := "only raise alerts at first"
	if r.Opts.Out != "" {
		trial = "are in force as soon as the files are applied"
	}
	return []api.Choice{
		{Name: narrowChoice, Effect: "allow only the calls that were seen; the new rules " + trial},
		{Name: exposure.Keep, Effect: "change nothing, and do not ask again"},
	}
}

func (w *wideness) askAboutService(service string, words directory.Words, choices []api.Choice) {
	var text string
	for _, x := range w.policies {
		text += fmt.Sprintf("%s allows more than the calls that were seen: %s. ", policy.Key(x.PolicyName), partsText(x))
	}
	for _, d := range w.open {
		text += fmt.Sprintf("No policy restricts the calls %s %s. ", toOrFrom(d.String()), words.Name(service))
	}
	if len(w.policies) == 1 && len(w.open) == 0 {
		text += "Narrow it?"
	} else {
		text += "Narrow these permissions?"
	}
	w.Question = api.Question{ID: exposure.ServiceQuestion(service), Service: service, Text: text, Choices: choices}
}

func (f *Facts) sharedWideness(p *ActivePolicy, x api.PolicyExcess, choices []api.Choice) *wideness {
	w := &wideness{services: p.Selects, policies: []api.PolicyExcess{x}}
	w.Question = api.Question{
		ID:      exposure.PolicyQuestion(p.Key()),
		Service: p.Selects[0],
		Text:    fmt.Sprintf("%s allows more than the calls that were seen, and keeps %s open. Narrow it? It allows: %s.", p.Key(), f.list(p.Selects), partsText(x)),
		Choices: choices,
	}
	if len(x.Parts) == len(policytext.Parts(slices.Concat(p.parsed.Spec.Ingress, p.parsed.Spec.Egress)...)) {
		remove := api.Choice{Name: removeChoice, Effect: "like narrow, and delete the policy, so that it no longer restricts future " + f.Words.Pod() + "s"}
		w.Choices = append(slices.Clip(w.Choices), remove)
	}
	return w
}

func partsText(x api.PolicyExcess) string {
	var texts []string
	for _, part := range x.Parts {
		texts = append(texts, part.Text)
	}
	return strings.Join(texts, "; ")
}

// isPremature reports whether a question waits for a later run. A denied call is more urgent than any question. A user
// also cannot assess the calls that were seen before a service has started and run its jobs; a script can answer in advance.
func (r *Run) isPremature(w *wideness) bool {
	return slices.ContainsFunc(r.Report.Services, func(s *Service) bool {
		return slices.Contains(w.services, s.Name) && (s.Next == Update || (r.Opts.Attended && slices.ContainsFunc(s.Blockers, Blocker.AwaitsRun)))
	})
}

// askTogether asks for one answer to all open questions of a list, and adds them to a plan, unless the user wants to
// answer each.
func (r *Run) askTogether(plan *Plan, list []*wideness) {
	list = slices.DeleteFunc(slices.Clone(list), func(w *wideness) bool { return w.Answer != "" })
	if len(list) < 2 || r.AskNarrow == nil || r.Opts.Details {
		return
	}

	answer := r.AskNarrow(r.Facts.findings(list))
	if answer == EachChoice {
		return
	}
	for _, w := range list {
		if w.Answer = answer; answer != "" {
			r.Opts.Answers[w.ID] = answer
		}
		plan.Questions = append(plan.Questions, w.Question)
	}
}

// findings sums up several questions, with a sentence for each policy and each open direction.
func (f *Facts) findings(list []*wideness) (lines []string) {
	open := map[policy.Direction][]string{}
	for _, w := range list {
		for _, x := range w.policies {
			lines = append(lines, fmt.Sprintf("%s allows: %s.", policy.Key(x.PolicyName), partsText(x)))
		}
		for _, d := range w.open {
			open[d] = append(open[d], w.Service)
		}
	}
	for _, d := range directions {
		if len(open[d]) > 0 {
			lines = append(lines, fmt.Sprintf("No policy restricts the calls %s %s.", toOrFrom(d.String()), strings.Join(f.Words.Names(open[d]), ", ")))
		}
	}
	if slices.ContainsFunc(list, func(w *wideness) bool { return w.foreign }) {
		lines = append(lines, onlyPatches)
	}
	return lines
}
