package protect

import (
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/internal/text/terminal"
)

func (r *run) printStep(step *rollout.Step) {
	out := r.out()
	r.paragraph()
	out.Item("step  ", "%s", r.stepTitle(step))
	r.printRules(step, r.Opts.Details)
	r.printReplaced(step)
	r.printOpenDNS(step)
	r.printEffect(step)
	if step.Action == rollout.TryLookups || step.Action == rollout.RestrictLookups {
		out.Item(indent+"scope: ", "internal names and those in dnsName rules are known")
	}
	for _, line := range step.Scope {
		out.Item(indent+"scope: ", "%s", line)
	}
	r.printAffectedCalls(step)
	for _, risk := range step.Risks {
		out.Warning(indent+"risk: ", "%s", r.RiskText(risk))
	}
	r.printAccepted(step)
}

// printAffectedCalls names the decisions that a step overrides, and the lookups that it stops.
func (r *run) printAffectedCalls(step *rollout.Step) {
	for _, c := range step.Consequences {
		if c.Call == nil || c.Latent {
			continue
		}
		switch call := rollout.EdgeText(r.env.ShowEdge(*c.Call)); c.Kind {
		case api.ConsequenceLiftsDenial:
			r.out().Warning(indent+"lifts: ", "your denial of %s", call)
		case api.ConsequenceKeepsOpen:
			r.out().Warning(indent+"keeps: ", "%s, which you have denied, by the rule %s", call, quote.Text(c.Cause))
		case api.ConsequenceBreaksPlanned:
			r.out().Warning(indent+"stops: ", "%s, which you have allowed", call)
		case api.ConsequenceBreaksLookup:
			r.out().Warning(indent+"stops: ", "%s", call)
		}
	}
}

// printReplaced names the separate policies that first policies replace.
func (r *run) printReplaced(step *rollout.Step) {
	folded := slices.DeleteFunc(slices.Clone(step.Change.Docs), func(d rollout.Document) bool { return !d.Deletes() })
	if len(folded) > 0 && (step.Action == rollout.Try || step.Action == rollout.Promote) {
		r.out().Item(indent+"replaces: ", "%s", policyNames(folded))
	}
}

// maxTrialGains limits the lines for the gains of a trial, which has one for every server. Its scope sums them up.
const maxTrialGains = 10

// maxNarrowLosses limits the lines for the losses of a narrowing, whose removed rules say the same more briefly.
const maxNarrowLosses = 5

// printEffect prints all gains of a step. A whole new policy takes away everything that it does not list, so losses are
// printed only for edits.
func (r *run) printEffect(step *rollout.Step) {
	lines := gainLines(r.env.ShowEffect(&step.Effect))
	gains := cli.CountChanges(lines)
	if r.Opts.Details || slices.Contains([]rollout.Action{rollout.Update, rollout.Revise, rollout.Routes, rollout.Prune, rollout.Narrow}, step.Action) {
		lines = cli.EffectLines(r.env.ShowEffect(&step.Effect))
	}
	if more := cli.CountChanges(lines) - maxTrialGains; more > 1 && step.Action == rollout.StartTrial && !r.Opts.Details {
		lines = cli.Shorten(lines, maxTrialGains, fmt.Sprintf("to list %d more gains, add --details", more))
	}
	if more := cli.CountChanges(lines) - gains; more > maxNarrowLosses && step.Action == rollout.Narrow && !r.Opts.Details && !step.Effect.Truncated {
		lines = cli.Shorten(lines, gains, fmt.Sprintf("to list the %d resulting losses, add --details", more))
	}
	cli.PrintEffectLines(r.out(), indent, lines)
}

// gainLines describes the gains of an effect, which may be nil.
func gainLines(e *api.Effect) []cli.EffectLine {
	if e == nil {
		return nil
	}
	gains := api.Effect{Truncated: e.Truncated}
	for _, c := range e.Changes {
		c.Loses = ""
		gains.Changes = append(gains.Changes, c)
	}
	return cli.EffectLines(&gains)
}

func (r *run) stepTitle(step *rollout.Step) string {
	services := rollout.List(r.env.ShowAll(step.Services))
	written := slices.DeleteFunc(slices.Clone(step.Change.Docs), rollout.Document.Deletes)
	policies := cli.Plural(len(written), "generated policy", "generated policies")
	switch step.Action {
	case rollout.Update:
		return "add the allowed calls to the policies of " + services
	case rollout.Revise:
		if len(step.Effect.Changes)+len(step.Rules) == 0 {
			return "record your answers in the policies of " + services
		}
		return "revise the policies of " + services + " for your answers"
	case rollout.Try:
		if !slices.ContainsFunc(step.Change.Docs, func(d rollout.Document) bool { return d.Edit == nil }) {
			return "set mode alert, which blocks nothing, for " + services
		}
		if len(written) < len(step.Services) {
			return fmt.Sprintf("apply %s (%s), and set mode alert, which blocks nothing, for %s", policies, policyNames(written), services)
		}
		return fmt.Sprintf("apply %s in mode alert, which blocks nothing: %s", policies, services)
	case rollout.TryShadow:
		if len(step.Change.Docs) < len(step.Services) {
			return fmt.Sprintf("apply %s as shadows (%s), which block nothing, for %s", policies, policyNames(step.Change.Docs), services)
		}
		return fmt.Sprintf("apply %s as shadows, which block nothing: %s", policies, services)
	case rollout.Enforce, rollout.Promote:
		return "enforce the policies of " + services
	case rollout.TryLookups:
		return "report DNS lookups of unknown names, and block none: " + services
	case rollout.RestrictLookups:
		return "restrict DNS lookups to known names: " + services
	case rollout.TryNode:
		return fmt.Sprintf("report the calls of the %s that have no rule, and block none: %s", r.Facts.Words.Node(), services)
	case rollout.CloseNode:
		return fmt.Sprintf("make the %s and the containers in its network ordinary clients of %s", r.Facts.Words.Node(), services)
	case rollout.StartTrial:
		return fmt.Sprintf("let %s make new calls until %s (%s)", services, cli.Date(*step.Until), cli.Until(step.Until))
	case rollout.EndTrial:
		return "delete the expired policies of the trial of " + services
	case rollout.Routes:
		return "allow the declared routes in " + policyNames(step.Change.Docs)
	case rollout.Prune:
		return "remove the permissions that nothing needs from " + policyNames(step.Change.Docs)
	case rollout.TryNarrow:
		return "try narrower policies as shadows, which block nothing: " + policyNames(step.Change.Docs)
	case rollout.Narrow:
		return "narrow the policies of " + services
	case rollout.Discard:
		if r.Opts.Only == rollout.CloseNode {
			return fmt.Sprintf("delete the shadows that remain from closing the %s for %s", r.Facts.Words.Node(), services)
		}
		return "delete the shadows that tried narrower policies for " + services
	case rollout.Close:
		return fmt.Sprintf("close %s for future services, with the policy %s", r.Opts.Namespace, step.Change.Docs[0].Key.Name)
	}
	return ""
}

// printAccepted prints the risks that the user has accepted for the services of a step.
func (r *run) printAccepted(step *rollout.Step) {
	servicesByRisk := map[string][]string{}
	for _, s := range r.Report.Services {
		if !slices.Contains(step.Services, s.Name) {
			continue
		}
		for _, b := range s.Accepted {
			if b.Risk == rollout.RiskBreaks {
				r.out().Warning(indent+"accepted: ", "%s", b.Text())
			} else {
				servicesByRisk[b.Risk] = append(servicesByRisk[b.Risk], s.Name)
			}
		}
	}
	for _, risk := range rollout.Risks {
		services := slices.Compact(servicesByRisk[risk]) // a service accepts a risk once for each of its steps
		if len(services) == 0 {
			continue
		}
		if len(services) == len(step.Services) {
			r.out().Warning(indent+"accepted risk: ", "%s", risk)
		} else {
			r.out().Warning(indent+"accepted risk: ", "%s, for %s", risk, rollout.List(r.env.ShowAll(services)))
		}
	}
}

// printRules lists what a step removes, what it allows beyond the observed traffic, and which directions it closes.
func (r *run) printRules(step *rollout.Step, details bool) {
	for _, text := range step.Removes {
		r.out().Toned(terminal.Loss, indent+"removed: ", "%s", text)
	}
	for _, text := range step.Adds {
		r.out().Toned(terminal.Gain, indent+"added: ", "%s", text)
	}
	lines, abridged := proposal.Describe(r.env.ShowRules(step.Rules), details)
	for _, line := range lines {
		r.out().Item(indent, "%s", line)
	}
	if abridged && r.terminal == nil {
		r.out().Item(indent, "to list each rule, add --details")
	}
}

func (r *run) printYAML(text string) {
	for line := range strings.Lines(text) {
		fmt.Fprintln(r.out().W, indent+quote.Text(strings.TrimSuffix(line, "\n")))
	}
}
