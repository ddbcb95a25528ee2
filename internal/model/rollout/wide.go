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
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// The choices for policies that are wider than the evidence, besides [exposure.Keep].
const (
	narrowChoice = "narrow"
	removeChoice = "remove"
)

// wideness is the subject of a question about excess: the policies of one service, or a policy that several share.
type wideness struct {
	api.Question
	namespace string
	services  []string
	policies  []api.PolicyExcess // with only their wide parts
	open      []policy.Direction // that no policy of the service isolates
}

// findWide returns the questions about the excess of the run's services, and notes the policies that it cannot change.
func (r *Run) findWide() (out []*wideness) {
	own := map[string][]api.PolicyExcess{}
	for _, x := range r.exposure.Policies {
		x.Parts = slices.DeleteFunc(slices.Clone(x.Parts), func(p api.ExcessPart) bool { return !p.Wide })
		p := r.Facts.active(policy.Key(x.PolicyName))
		if len(x.Parts) == 0 || p == nil || !slices.ContainsFunc(p.Selects, r.Opts.Selects) {
			continue
		}
		coversAll := !slices.ContainsFunc(p.Selects, func(service string) bool { return !r.Opts.Selects(service) })
		switch {
		case p.Namespace == "":
			r.Notef("%s keeps services open; it is cluster-wide, so edit it by hand. It allows: %s", p.Key(), quote.Text(partsText(x)))
		case p.exclusive():
			own[p.Selects[0]] = append(own[p.Selects[0]], x)
		case coversAll:
			out = append(out, sharedWideness(p, x))
		default:
			r.Notef("%s keeps several services open; to narrow it: %s", p.Key(), command.Protect().In(p.Namespace))
		}
	}

	for _, s := range r.Report.Services {
		w := &wideness{services: []string{s.Name}, policies: own[s.Name]}
		for _, d := range directions {
			x := r.exposures[s.Name]
			if x != nil && !exposure.Side(x, d).Isolated && len(r.Facts.Own(s.Name)) > 0 {
				w.open = append(w.open, d)
			}
		}
		id := exposure.ServiceQuestion(s.Name)
		kept := r.Facts.answers[id] == exposure.Keep && r.Opts.Answers[id] != narrowChoice
		// A rule for a single peer without traffic raises no question, but the user may still decide to keep it.
		hasExcess := r.exposures[s.Name] != nil && r.exposures[s.Name].Excess > 0 && len(r.Facts.Own(s.Name)) > 0
		switch {
		case kept:
		case len(w.policies)+len(w.open) > 0, hasExcess && r.Opts.Answers[id] == exposure.Keep:
			w.askAboutService(s.Name)
			out = append(out, w)
		case hasExcess && r.Opts.Answers[id] == narrowChoice:
			r.Notef("the policies of %s have no wide rule; to remove those that stay unused: %s", s.Name, r.PruneCommand())
		}
	}
	return out
}

var wideChoices = []api.Choice{
	{Name: narrowChoice, Effect: "replace these rules by generated ones, after a trial that blocks nothing"},
	{Name: exposure.Keep, Effect: "keep them, and do not ask again"},
}

func (w *wideness) askAboutService(service string) {
	text := "The active policy of " + service + " is wider than the evidence. Narrow it?"
	for _, x := range w.policies {
		text += fmt.Sprintf(" %s allows: %s.", policy.Key(x.PolicyName), partsText(x))
	}
	for _, d := range w.open {
		text += fmt.Sprintf(" No policy isolates its %s.", d)
	}
	w.namespace, _ = Split(service)
	w.Question = api.Question{ID: exposure.ServiceQuestion(service), Service: service, Text: text, Choices: wideChoices}
}

func sharedWideness(p *ActivePolicy, x api.PolicyExcess) *wideness {
	w := &wideness{namespace: p.Namespace, services: p.Selects, policies: []api.PolicyExcess{x}}
	w.Question = api.Question{
		ID:      exposure.PolicyQuestion(p.Key()),
		Service: p.Selects[0],
		Text:    fmt.Sprintf("%s is wider than the evidence, and keeps %s open. Narrow it? It allows: %s.", p.Key(), List(p.Selects), partsText(x)),
		Choices: wideChoices,
	}
	if len(x.Parts) == len(policytext.Parts(slices.Concat(p.parsed.Spec.Ingress, p.parsed.Spec.Egress)...)) {
		remove := api.Choice{Name: removeChoice, Effect: "like narrow, and delete the policy, so that it no longer isolates future pods"}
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

// decideWide raises the questions about excess, and returns them. While narrower policies are tried in a namespace, its
// questions wait, and an answer that contradicts the trial ends it.
func (r *Run) decideWide(ctx context.Context) (questions []api.Question, err error) {
	trying := r.narrowingShadows()
	r.retracted = map[string]bool{}
	updated := map[string]bool{} // a denied call is more urgent than any question
	for _, s := range r.Report.Services {
		updated[s.Name] = s.Next == Update
	}

	for _, w := range r.findWide() {
		questions = append(questions, w.Question)
		if shadows := trying[w.namespace]; len(shadows) > 0 {
			if slices.ContainsFunc(shadows, func(p ActivePolicy) bool { return r.contradicts(p, w, r.Opts.Answers[w.ID]) }) {
				r.retracted[w.namespace] = true
			}
			continue
		}
		w.Answer = r.AllAnswers()[w.ID]
		if w.Answer == "" && slices.ContainsFunc(w.services, func(service string) bool { return updated[service] }) {
			continue
		}
		w.Question = r.Raise(w.Question)

		ready := w.Answer != ""
		for _, service := range w.services {
			if w.Answer == narrowChoice || w.Answer == removeChoice {
				required, err := r.RaiseAll(ctx, service)
				if err != nil {
					return nil, err
				}
				ready = ready && len(required) == 0
			}
		}
		if ready {
			r.wide = append(r.wide, w)
		} else if w.Answer != "" {
			r.Undecided = true
		}
	}
	return questions, nil
}

// planWide adds the steps for the answers about excess. An answer waits for the next run if another step writes the
// policies of its services, or if they are still being tried.
func (r *Run) planWide(ctx context.Context) error {
	busy := map[string]bool{}
	for _, s := range r.Report.Services {
		busy[s.Name] = s.Stage == Shadow
	}
	for _, step := range r.Report.Steps {
		for _, service := range step.Services {
			busy[service] = busy[service] || len(step.Change.Docs) > 0
		}
	}
	if err := r.planNarrowed(ctx, busy); err != nil {
		return err
	}

	var kept, narrowed []*wideness
	isBusy := func(service string) bool { return busy[service] }
	for _, w := range r.wide {
		switch {
		case slices.ContainsFunc(w.services, isBusy):
			r.Notef("the answer to %s waits for the other steps of its services", quote.Text(w.ID))
			r.Undecided = true
		case w.Answer == exposure.Keep:
			kept = append(kept, w)
		default:
			narrowed = append(narrowed, w)
		}
	}
	if err := r.planKeep(kept); err != nil {
		return err
	}
	return r.planNarrowing(ctx, narrowed)
}

// planKeep adds the step that records the answer keep.
func (r *Run) planKeep(list []*wideness) error {
	step := &Step{Action: Revise, State: Planned}
	all := drafts{}
	for _, w := range list {
		// A service's native policy is preferred, because a NetworkPolicy often belongs to a chart.
		candidates := r.Facts.Own(w.services[0])
		i := slices.IndexFunc(candidates, func(p ActivePolicy) bool { return p.Kind == policy.KindPolicy })
		if i < 0 && len(w.policies) > 0 {
			candidates = []ActivePolicy{*r.Facts.active(policy.Key(w.policies[0].PolicyName))}
		}
		holder := candidates[max(i, 0)]

		d, err := all.open(holder.Key(), holder.YAML)
		if err != nil {
			return err
		}
		d.record(proposal.Answers{w.ID: exposure.Keep})
		step.Services = ordered.Union(step.Services, w.services)
		step.settles = append(step.settles, w.ID)
	}

	edits, err := all.edits()
	if len(edits) > 0 {
		step.SetChange(changeOf(edits))
		r.Report.Steps = append(r.Report.Steps, step)
	}
	return err
}

// KeptOpenBy returns the policies that give the future pods of the run's namespace or project excess.
func (r *Run) KeptOpenBy() (names []string) {
	for _, x := range r.exposure.Policies {
		p := r.Facts.active(policy.Key(x.PolicyName))
		isWide := slices.ContainsFunc(x.Parts, func(part api.ExcessPart) bool { return part.Wide })
		if isWide && p != nil && p.wide && p.Namespace != "" && slices.ContainsFunc(p.Selects, r.Opts.Selects) {
			names = append(names, p.Key().String())
		}
	}
	return names
}

// isNarrowed reports whether the user has chosen in this run to narrow a policy of a service.
func (r *Run) isNarrowed(service string) bool {
	return slices.ContainsFunc(r.wide, func(w *wideness) bool { return w.Answer != exposure.Keep && slices.Contains(w.services, service) })
}
