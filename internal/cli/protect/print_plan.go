package protect

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/internal/text/terminal"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// printPlan prints what the user agrees to with a batch. On a terminal, the prompt has its title.
func (r *run) printPlan(b rollout.Batch) {
	r.paragraph()
	if r.terminal == nil {
		r.out().Item("Plan: ", "%s.", r.title(b.Steps))
	}

	var rules []api.ProposedRule
	var silent, scope, risks []string
	for _, step := range b.Steps {
		rules, scope, risks = append(rules, step.Rules...), append(scope, step.Scope...), append(risks, step.Risks...)
		if step.Action == rollout.TryLookups || step.Action == rollout.RestrictLookups {
			scope = append(scope, "internal names and those in the policies are known")
		}
		for _, x := range step.Rules {
			if x.Basis == api.BasisClosed && x.Direction == policy.Egress.String() && step.Action != rollout.Enforce {
				silent = ordered.Union(silent, []string{r.env.Show(x.Service)})
			}
		}
	}
	r.printCalls(rules)
	if len(silent) > 0 {
		r.out().Prose("%s may call nothing.", rollout.List(silent))
	}

	for _, step := range b.Steps {
		r.printEdits(step)
	}
	r.printEffect(b)
	for _, line := range distinct(scope) {
		r.out().Item("note: ", "%s", line)
	}
	if r.terminal != nil { // a note may qualify the plan, so it precedes the confirmation
		notes, _ := r.newNotes()
		r.printNoteLines(notes)
	}
	for _, risk := range distinct(risks) {
		r.out().Warning("risk: ", "%s", r.RiskText(risk))
	}
	r.printOutlook(b.Steps)
}

func distinct(list []string) []string { return cli.Names(list, func(s string) string { return s }) }

// printEdits prints what a step takes from the active policies, and the decisions and lookups that it overrides.
func (r *run) printEdits(step *rollout.Step) {
	r.printRemoved(step)
	if len(step.Rules) == 0 || r.flags.Details { // otherwise the table of calls has them
		for _, text := range step.Adds {
			r.out().Toned(terminal.Gain, "adds: ", "%s", text)
		}
	}
	if r.flags.Details {
		r.printRules(step)
	}

	for _, c := range step.Consequences {
		if c.Call == nil || c.Latent {
			continue
		}
		switch call := rollout.EdgeText(r.env.ShowEdge(*c.Call)); c.Kind {
		case api.ConsequenceLiftsDenial:
			r.out().Warning("lifts: ", "your denial of %s", call)
		case api.ConsequenceKeepsOpen:
			r.out().Warning("keeps: ", "%s, which you have denied, by the rule %s", call, quote.Text(c.Cause))
		case api.ConsequenceBreaksPlanned:
			r.out().Warning("stops: ", "%s, which you have allowed", call)
		case api.ConsequenceBreaksLookup:
			r.out().Warning("stops: ", "%s", call)
		}
	}
}

func (r *run) printRemoved(step *rollout.Step) {
	for _, text := range step.Removes {
		r.out().Toned(terminal.Loss, "removes: ", "%s", text)
	}
}

// printRules lists each rule of a step with its evidence, and the separate policies that first policies replace.
func (r *run) printRules(step *rollout.Step) {
	for _, line := range proposal.Describe(r.env.ShowRules(step.Rules)) {
		r.out().Item(indent, "%s", line)
	}
	folded := slices.DeleteFunc(slices.Clone(step.Change.Docs), func(d rollout.Document) bool { return !d.Deletes() })
	if len(folded) > 0 && (step.Action == rollout.Try || step.Action == rollout.Promote) {
		r.out().Item(indent+"replaces: ", "%s", policyNames(folded))
	}
}

// printEffect prints all that a batch allows anew, apart from a trial, whose notes sum that up. What is no longer allowed
// follows from the new policies and the removed rules, so it needs --details unless a step edits only a few. On a terminal,
// the prompt offers it for a narrowing.
func (r *run) printEffect(b rollout.Batch) {
	if b.Steps[0].Action == rollout.StartTrial && !r.flags.Details {
		return
	}
	narrowed := 0 // services
	for _, step := range b.Steps {
		if step.Action == rollout.Narrow {
			narrowed += len(step.Services)
		}
	}

	var effects []*api.Effect
	for _, step := range b.Steps {
		editsFew := slices.Contains([]rollout.Action{rollout.Update, rollout.Revise, rollout.Routes, rollout.Prune}, step.Action) ||
			(step.Action == rollout.Narrow && narrowed == 1)
		if editsFew || r.flags.Details {
			effects = append(effects, &step.Effect)
		} else {
			effects = append(effects, gainsOf(&step.Effect))
		}
	}

	var lines []cli.EffectLine
	for _, e := range append(effects, gainsOf(b.Preview.Effect)) { // the steps may allow more together than each alone
		for _, line := range cli.EffectLines(r.env.Platform(), e) {
			if !slices.Contains(lines, line) {
				lines = append(lines, line)
			}
		}
	}
	cli.PrintEffectLines(r.env.View(r.out().W), lines, cli.Made)
}

// gainsOf returns an effect, which may be nil, without its losses.
func gainsOf(e *api.Effect) *api.Effect {
	gains := &api.Effect{}
	if e == nil {
		return gains
	}
	gains.Truncated = e.Truncated
	for _, c := range e.Changes {
		c.Loses = ""
		gains.Changes = append(gains.Changes, c)
	}
	return gains
}

// missingCalls has a sentence for each risk that some calls were not seen.
var missingCalls = map[string]string{
	rollout.RiskTraffic: "%s had little traffic, so calls may be missing.",
	rollout.RiskStart:   "Bulkhead has not seen %s start, so calls may be missing.",
	rollout.RiskJob:     "Not every job of %s has run, so calls may be missing.",
}

// printOutlook prints the accepted risks of some steps, and says what happens to a call that is missing.
func (r *run) printOutlook(steps []*rollout.Step) {
	affected := map[string][]string{} // by risk
	var others []string
	for _, s := range r.Report.Services {
		for _, b := range s.Accepted {
			switch {
			case !slices.ContainsFunc(steps, func(step *rollout.Step) bool { return slices.Contains(step.Services, s.Name) }):
			case missingCalls[b.Risk] != "":
				affected[b.Risk] = ordered.Union(affected[b.Risk], []string{r.env.Show(s.Name)})
			case !slices.Contains(others, b.Reason):
				others = append(others, b.Reason)
				r.out().Warning("accepted: ", "%s", b.Text())
			}
		}
	}

	enforces := slices.IndexFunc(steps, func(s *rollout.Step) bool { return s.Action == rollout.Enforce || s.Action == rollout.Promote })
	if enforces >= 0 && len(others) == 0 && !r.Facts.Team {
		r.printTried(r.Facts.TriedSince(steps))
	}
	for _, risk := range rollout.Risks {
		if len(affected[risk]) > 0 {
			r.out().Prose(missingCalls[risk], services(affected[risk]))
		}
	}
	if enforces >= 0 || slices.ContainsFunc(steps, func(s *rollout.Step) bool { return s.Action == rollout.Narrow }) {
		r.out().Prose("Missing calls will be blocked.")
	}
	if slices.ContainsFunc(steps, func(s *rollout.Step) bool { return s.Action == rollout.Try }) {
		r.out().Prose("In mode alert, a missing call still passes, and raises an alert.")
	}
}

// printTried says for how long the policies have only raised alerts.
func (r *run) printTried(since time.Time) {
	const day = 24 * time.Hour
	const short = "No call was missing in %s. That is too short to see a nightly job."
	switch age := time.Since(since); {
	case since.IsZero():
	case age < time.Minute:
		r.out().Prose(short, cli.Plural(max(0, int(age.Seconds())), "second", "seconds"))
	case age < 2*time.Hour:
		r.out().Prose(short, cli.Plural(int(age.Minutes()), "minute", "minutes"))
	case age < rollout.ShortTrial:
		r.out().Prose(short, cli.Plural(int(age.Hours()), "hour", "hours"))
	default:
		r.out().Prose("No call was missing in %s.", cli.Plural(int(age/day), "day", "days"))
	}
}

func (r *run) printYAML(text string) {
	for line := range strings.Lines(text) {
		fmt.Fprintln(r.out().W, indent+quote.Text(strings.TrimSuffix(line, "\n")))
	}
}
