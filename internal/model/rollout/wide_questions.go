package rollout

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/exposure"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// This file words the questions about excess.

// WideQuestion is what a user needs to know about an open question about excess, beyond its text.
type WideQuestion struct {
	ID       string   `json:"id"`
	Policies []string `json:"policies,omitempty"` // a sentence about the wide rules of each
	Open     []string `json:"open,omitempty"`     // the directions that no policy of its service isolates
	Risks    []string `json:"risks,omitempty"`    // of the answer narrow

	Stranded []api.StrandedCall `json:"stranded,omitempty"` // the calls that the narrowed NetworkPolicies cannot express

	// Premature is set if the question cannot be answered yet. Either another step of the plan writes the policies of one of
	// its services, or one of them has yet to start or to run its jobs, so its observed calls are incomplete.
	Premature bool `json:"premature,omitempty"`
}

const (
	onlyPatches     = "another tool manages %s, so narrowing only prints a patch for it"
	futureWorkloads = "%s still restricts future %ss, which lose these permissions too"
	strandedCalls   = "a NetworkPolicy cannot express these calls, so another engine would block them, now or after you remove Bulkhead: %s"
)

func (r *Run) wideChoices() []api.Choice {
	atFirst := "only raise alerts at first"
	if r.Opts.Out != "" {
		atFirst = "are in force as soon as the files are applied"
	}
	return []api.Choice{
		{Name: narrowChoice, Effect: "allow only the calls that were seen; the new rules " + atFirst},
		{Name: exposure.Keep, Effect: "change nothing, and do not ask again"},
	}
}

func (w *excessQuestion) askAboutService(service string, words Words, choices []api.Choice) {
	var text string
	for _, x := range w.policies {
		text += fmt.Sprintf("%s allows more than the calls that were seen: %s. ", words.Policy(policy.Key(x.PolicyName)), partsText(x))
	}
	for _, d := range w.open {
		text += OpenText(d.String(), []string{words.Name(service)}) + " "
	}
	if len(w.policies) == 1 && len(w.open) == 0 {
		text += "Narrow it?"
	} else {
		text += "Narrow these permissions?"
	}
	w.Question = api.Question{ID: exposure.ServiceQuestion(service), Service: service, Text: text, Choices: choices}
}

func (f *Facts) sharedExcessQuestion(p *ActivePolicy, x api.PolicyExcess, choices []api.Choice) *excessQuestion {
	w := &excessQuestion{services: p.Selects, policies: []api.PolicyExcess{x}}
	w.Question = api.Question{
		ID:      exposure.PolicyQuestion(p.Key()),
		Service: p.Selects[0],
		Text: fmt.Sprintf("%s allows more than the calls that were seen, and keeps %s open. Narrow it? It allows: %s.",
			f.Words.Policy(p.Key()), f.list(p.Selects), partsText(x)),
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

// anyService reports whether a service of a question satisfies a condition.
func (r *Run) anyService(w *excessQuestion, matches func(*Service) bool) bool {
	return slices.ContainsFunc(r.Report.Services, func(s *Service) bool { return slices.Contains(w.services, s.Name) && matches(s) })
}

// describeWide describes an open question. busy has the services whose policies other steps write, and stranded is
// the result of [Run.strandedBy].
func (r *Run) describeWide(ctx context.Context, w *excessQuestion, busy map[string]bool, stranded []api.StrandedCall) WideQuestion {
	q := WideQuestion{ID: w.ID}
	q.Premature = r.anyService(w, func(s *Service) bool { return busy[s.Name] || slices.ContainsFunc(s.Blockers, Blocker.AwaitsRun) })
	for _, d := range w.open {
		q.Open = append(q.Open, d.String())
	}

	for _, x := range w.policies {
		key := policy.Key(x.PolicyName)
		name := r.Facts.Words.Policy(key)
		q.Policies = append(q.Policies, fmt.Sprintf("%s allows: %s.", name, partsText(x)))
		if r.Opts.Out == "" && !r.editable(ctx, key) {
			q.Risks = append(q.Risks, fmt.Sprintf(onlyPatches, name))
		}
		if r.Facts.active(key).wide {
			q.Risks = append(q.Risks, "once narrowed, "+fmt.Sprintf(futureWorkloads, name, r.Facts.Words.Pod()))
		}
	}

	if obstacle := r.Facts.engineObstacle(); obstacle != "" && w.hasNetworkPolicy() {
		q.Risks = append(q.Risks, obstacle)
	}
	q.Stranded = slices.DeleteFunc(slices.Clone(stranded), func(c api.StrandedCall) bool {
		return !w.hasNetworkPolicy() || !slices.Contains(w.services, c.Service)
	})
	q.Risks = append(q.Risks, r.strandedRisk(q.Stranded)...)
	return q
}

func (w *excessQuestion) hasNetworkPolicy() bool {
	return slices.ContainsFunc(w.policies, func(x api.PolicyExcess) bool { return x.Kind == policy.KindNetworkPolicy })
}

// strandedBy returns the calls that only Bulkhead's own kinds would allow if the answer to some questions were narrow.
func (r *Run) strandedBy(ctx context.Context, questions []*excessQuestion) (calls []api.StrandedCall, _ error) {
	if !r.Opts.Kubernetes {
		return nil, nil
	}
	var intents []api.Rework
	for _, group := range dependent(slices.DeleteFunc(slices.Clone(questions), func(w *excessQuestion) bool { return !w.hasNetworkPolicy() })) {
		intent, _, err := r.narrowing(ctx, group)
		if err != nil {
			return nil, err
		}
		intents = append(intents, intent)
	}
	results, err := r.rework(ctx, &Plan{}, "", intents...)
	for _, result := range results {
		calls = append(calls, result.Stranded...)
	}
	return calls, err
}

// strandedRisk returns the sentence that names some calls, if there are any.
func (r *Run) strandedRisk(calls []api.StrandedCall) []string {
	var names []string
	for _, c := range calls {
		names = append(names, fmt.Sprintf("%s → %s %s", r.Facts.Words.End(c.Client), r.Facts.Words.End(c.Server), portOf(c.Protocol, c.Port)))
	}
	if len(names) == 0 {
		return nil
	}
	return []string{fmt.Sprintf(strandedCalls, quote.Text(strings.Join(ordered.Union(names), "; ")))}
}

// OpenText says that no policy isolates a direction of some services.
func OpenText(direction string, names []string) string {
	return fmt.Sprintf("No policy restricts the calls %s %s.", toOrFrom(direction), strings.Join(names, ", "))
}
