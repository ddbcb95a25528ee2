package protect

import (
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/text/terminal"
)

// waitGroup is a reason, with the services that wait for it.
type waitGroup struct {
	reason, risk string
	text         terminal.Text // of the reason
	services     []string
	remedies     [][]string // all are needed; each is a list of alternative commands
	ifGone       bool       // see [rollout.Blocker.IfGone]
	hasRemedy    bool       // a printed command shows the start or the job that was not seen
	undecided    bool       // the reason is a call that the user has to allow or deny
}

// maxUndecided limits the calls without a decision that a run lists without --details.
const maxUndecided = 10

// printBlockers prints each reason once, with the services that wait for it.
func (r *run) printBlockers() {
	all, calls := r.waitGroups(), 0
	if !r.flags.Details {
		all = slices.DeleteFunc(all, func(g *waitGroup) bool {
			if g.undecided {
				calls++
			}
			return g.undecided && calls > maxUndecided
		})
	}

	for _, groups := range byRisk(all) {
		r.paragraph()
		var services []string
		for _, g := range groups {
			r.printWaitGroup(g)
			services = ordered.Union(services, g.services)
		}
		// Where a printed command removes the risk, a terminal shows the way around it only with --details.
		if risk := groups[0].risk; risk != "" && (r.terminal == nil || r.flags.Details || !groups[0].hasRemedy) {
			r.out().Item(indent, "to accept the risk: %s", r.Command().Option("--accept", r.acceptValue(risk, services)))
		}
	}
	if calls > maxUndecided {
		r.paragraph()
		r.out().Prose("To list %s, add --details.", cli.Plural(calls-maxUndecided, "more call that needs a decision", "more calls that need a decision"))
	}
}

func (r *run) printWaitGroup(g *waitGroup) {
	names := rollout.List(r.env.ShowAll(g.services))
	if r.flags.Details {
		names = strings.Join(r.env.ShowAll(g.services), ", ")
	} else if g.risk == rollout.RiskStart && g.hasRemedy && r.Opts.Kubernetes { // the restart commands name them
		names = services(r.env.ShowAll(g.services))
	}
	r.out().Warning("waiting  ", "%s: %s", names, g.text.Quoting(r.Report.Commands...))
	for _, commands := range g.remedies {
		if g.ifGone {
			r.out().Verbatim(indent+"if it is gone for good: ", commands[0])
		} else {
			r.printCommands(commands)
		}
	}
}

// byRisk joins the groups that one value of --accept covers. Each broken call is a decision of its own.
func byRisk(groups []*waitGroup) (out [][]*waitGroup) {
	for _, g := range groups {
		i := slices.IndexFunc(out, func(list []*waitGroup) bool { return list[0].risk == g.risk })
		if i < 0 || g.risk == "" || g.risk == rollout.RiskBreaks {
			out = append(out, []*waitGroup{g})
		} else {
			out[i] = append(out[i], g)
		}
	}
	return out
}

// acceptValue returns the value of --accept for a risk of some services. It is the risk alone if no other service waits
// for that risk. An outage is accepted only for named services, because later commands repeat the value.
func (r *run) acceptValue(risk string, services []string) string {
	another := slices.ContainsFunc(r.Report.Services, func(s *rollout.Service) bool {
		return !slices.Contains(services, s.Name) && slices.ContainsFunc(s.Waits(), func(b rollout.Blocker) bool { return b.Risk == risk })
	})
	if len(services) > 1 && !another && risk != rollout.RiskBreaks {
		return risk
	}
	return risk + ":" + strings.Join(r.env.ShowAll(services), ","+risk+":")
}

// isPrinted reports whether the output has this question, which says why its service waits.
func (r *run) isPrinted(question string) bool {
	return r.terminal == nil && slices.ContainsFunc(r.Report.Questions, func(q api.Question) bool { return q.ID == question && q.Open() })
}

// waitGroups groups the blockers by their reason.
func (r *run) waitGroups() (groups []*waitGroup) {
	for _, s := range r.Report.Services {
		for _, b := range s.Waits() {
			if r.isPrinted(b.Question) {
				continue
			}

			i := slices.IndexFunc(groups, func(g *waitGroup) bool { return g.reason == b.Reason })
			if i < 0 {
				i = len(groups)
				undecided := b.Risk == "" && b.Edge.Client != ""
				groups = append(groups, &waitGroup{reason: b.Reason, risk: b.Risk, text: b.Text(), ifGone: b.IfGone, undecided: undecided})
			}
			g := groups[i]
			g.hasRemedy = len(b.Commands) > 0 && b.AwaitsRun()
			g.services = slices.Compact(append(g.services, s.Name))
			known := slices.ContainsFunc(g.remedies, func(c []string) bool { return slices.Equal(c, b.Commands) })
			if !known && !rollout.IsRestart(b) && b.Question == "" { // see printRestarts and printOpenQuestions
				g.remedies = append(g.remedies, b.Commands)
			}
		}
	}
	return groups
}
