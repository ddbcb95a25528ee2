package protect

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
)

// maxUndecided is the number of calls without a decision beyond which the others are details.
const maxUndecided = 10

// addBlocked adds each reason to wait once, with its services. The questions must be there already.
func (r *run) addBlocked(s *Summary) {
	undecided := 0
	for _, groups := range byRisk(r.waitGroups(s.Questions)) {
		b := Blocked{Reasons: groups}
		if groups[0].undecided {
			undecided++
			b.Detail = undecided > maxUndecided
		}

		var services []string
		for _, g := range groups {
			services = ordered.Union(services, g.stored)
		}
		if risk := groups[0].risk; risk != "" {
			b.Advice = r.invokedAdvice(r.accepting(risk, services).Advice)
		}
		s.Blocked = append(s.Blocked, b)
	}
	s.MoreUndecided = max(0, undecided-maxUndecided)
}

// byRisk joins the groups that one value of --accept covers. Each broken call is a decision of its own.
func byRisk(groups []*WaitGroup) (out [][]*WaitGroup) {
	for _, g := range groups {
		i := slices.IndexFunc(out, func(list []*WaitGroup) bool { return list[0].risk == g.risk })
		if i < 0 || g.risk == "" || g.risk == rollout.RiskBreaks {
			out = append(out, []*WaitGroup{g})
		} else {
			out[i] = append(out[i], g)
		}
	}
	return out
}

// accepting suggests to accept a risk of some services. It names the risk alone if no other service waits for that risk. An
// outage is accepted only for named services, because later commands repeat the value.
func (r *run) accepting(risk string, services []string) rollout.Suggestion {
	another := slices.ContainsFunc(r.Report.Services, func(s *rollout.Service) bool {
		return !slices.Contains(services, s.Name) && slices.ContainsFunc(s.Waits(), func(b rollout.Blocker) bool { return b.Risk == risk })
	})
	if len(services) > 1 && !another && risk != rollout.RiskBreaks {
		return r.Accepting(risk)
	}
	return r.Accepting(risk, services...)
}

// waitGroups groups the blockers by their reason. It omits those for some questions, which say why their services wait.
func (r *run) waitGroups(questions []QuestionGroup) (groups []*WaitGroup) {
	byReason := map[string]*WaitGroup{}
	for _, s := range r.Report.Services {
		for _, b := range s.Waits() {
			if slices.ContainsFunc(questions, func(q QuestionGroup) bool { return slices.Contains(q.IDs, b.Question) }) {
				continue
			}

			g := byReason[b.Reason]
			if g == nil {
				g = &WaitGroup{Reason: r.invoked(b.Sentence()), IfGone: b.IfGone, risk: b.Risk, undecided: b.Risk == "" && b.Edge.Client != ""}
				byReason[b.Reason] = g
				groups = append(groups, g)
			}
			if !slices.Contains(g.stored, s.Name) {
				g.stored = append(g.stored, s.Name)
				g.Services = append(g.Services, r.Facts.Words.Name(s.Name))
			}

			// Restarts have a part of their own, and a terminal asks a question again.
			remedies := r.invokedAdvice(b.Advice...)
			isKnown := slices.ContainsFunc(g.Remedies, func(known Alternatives) bool {
				return slices.EqualFunc(known.Advice, remedies, func(a, b advice.Advice) bool { return a.Command == b.Command })
			})
			if len(remedies) > 0 && !isKnown && !rollout.IsRestart(b) && b.Question == "" {
				g.Remedies = append(g.Remedies, Alternatives{remedies})
			}
		}
	}
	return groups
}
