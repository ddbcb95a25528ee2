package rollout

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/permit"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/threshold"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// pruning is an intent to remove permissions that nothing needs, with the step that describes it.
type pruning struct {
	intent  api.Rework
	step    Step
	words   Words
	causes  []string
	missing []string // the namespaces that its permissions name, and that do not exist

	idleSince time.Time // its unused permissions were not used after this time; zero if it has none
}

// expects reports whether a consequence is the purpose of the pruning. Only the claim that a permission is unused needs
// the calls of all nodes.
func (n *pruning) expects(c api.Consequence) bool {
	if n.idleSince.IsZero() {
		return c.Kind == incomplete
	}
	return c.Kind == breaks && !c.Call.Last.After(n.idleSince)
}

// PlanPruning returns the steps that remove the permissions of the run's services that were refused, are unused or name
// only missing namespaces, and the policies that have become pointless. summary says why. The policies that another tool
// owns have a step of their own, so that they hold back no others.
func (r *Run) PlanPruning(ctx context.Context, now *Facts, isMissing func(namespace string) bool) (plan Plan, summary string, err error) {
	measured := map[policy.Key]api.PolicyExcess{}
	for _, x := range r.exposure.Policies {
		measured[policy.Key(x.PolicyName)] = x
	}

	ours, foreign := pruning{words: r.Facts.Words}, pruning{words: r.Facts.Words}
	for _, p := range now.Policies {
		if !r.mayPrune(p) {
			continue
		}
		excess := measured[p.Key()]
		excess.Parts = slices.DeleteFunc(slices.Clone(excess.Parts), func(x api.ExcessPart) bool { return !x.OnlyRefused && x.UnusedSince == nil })
		orphaned := slices.DeleteFunc(reasons.Allowed(p.parsed), func(x reasons.Permission) bool {
			return len(x.Namespaces()) == 0 || slices.ContainsFunc(x.Namespaces(), func(name string) bool { return !isMissing(name) })
		})

		switch {
		case len(excess.Parts)+len(orphaned) == 0 && !permit.MayBePointless(p.parsed):
		case r.editable(ctx, p.Key()):
			ours.add(now, p, excess, orphaned, r.Opts.Idle)
		case r.Opts.Out == "":
			foreign.add(now, p, excess, orphaned, r.Opts.Idle)
		default:
			plan.Waitf("", "%s is not pruned, because it is not in %s", r.Facts.Words.Policy(p.Key()), quote.Text(r.Opts.Out))
		}
	}

	for _, n := range []*pruning{&ours, &foreign} {
		if err := r.finishPruning(ctx, &plan, n); err != nil {
			return plan, "", err
		}
	}
	if slices.Contains(r.Opts.Requested, Prune) {
		if r.Facts.Team {
			plan.Remarkf(nil, "unused rules were not checked, because that needs access to the daemons")
		}
		for _, gap := range r.exposure.Incomplete {
			plan.Remarkf(nil, "unused rules were not checked: %s", quote.Text(gap))
		}
	}
	return plan, quote.Text(count.List(ordered.Union(ours.causes, foreign.causes), 4)), nil
}

// Withdrawal returns the step that applies a patch for [api.PatchRequest.Refused].
func (r *Run) Withdrawal(ctx context.Context, p api.Patch) (*Step, error) {
	step := &Step{Action: Prune, State: Planned, Effect: p.Effect, expects: new(pruning).expects}
	for _, c := range p.Calls {
		step.Removes = append(step.Removes, fmt.Sprintf("%s → %s %s: refused",
			r.Facts.Words.End(c.Client), r.Facts.Words.End(c.Server), portOf(c.Protocol, c.Port)))
	}
	return step, r.setEdits(ctx, step, editedAll(p.Edits))
}

// PruneCommand returns the command that plans the same steps as [Run.PlanPruning].
func (r *Run) PruneCommand() Suggestion {
	return r.Facts.Suggest(advice.Enforce, r.withIdle(r.Opts.Scope.Flag("--prune")).Out(r.Opts.Out), r.covered()...)
}

func (r *Run) withIdle(c command.Command) command.Command {
	if r.Opts.Idle > 0 && r.Opts.Idle != threshold.DefaultIdle {
		return c.Option("--idle", r.Opts.Idle.String())
	}
	return c
}

// mayPrune reports whether a policy belongs to the run, and can be edited in the way that the run makes its changes.
func (r *Run) mayPrune(p ActivePolicy) bool {
	source := state.SourceAPI
	if r.Opts.Kubernetes {
		source = state.SourceKubernetes
	}
	inScope := p.Namespace == r.Opts.Namespace || (r.Opts.All && p.Namespace != systemNamespace) ||
		slices.ContainsFunc(p.Selects, r.Opts.Selects)
	return inScope && p.Namespace != "" && p.parsed != nil && !p.Shadow() && (p.Source == source || r.Opts.Out != "")
}

// add removes from a policy its refused and unused parts, and those that name only missing namespaces. Whoever creates
// such a namespace again would get them.
func (n *pruning) add(now *Facts, p ActivePolicy, excess api.PolicyExcess, orphaned []reasons.Permission, idle time.Duration) {
	for _, part := range excess.Parts {
		why := "refused"
		if part.OnlyRefused {
			n.step.EndsRefused = true
			c := part.Refused[0]
			n.causes = append(n.causes, fmt.Sprintf("%s → %s %s was denied in review, but policy still allows it",
				n.words.End(c.Client), n.words.End(c.Server), portOf(c.Protocol, c.Port)))
		} else {
			n.idleSince = ordered.Later(n.idleSince, *part.UnusedSince)
			why = "unused since " + part.UnusedSince.Local().Format(time.DateTime)
			n.causes = append(n.causes, "some rules are unused")
			n.step.Risks = append(n.step.Risks, fmt.Sprintf("a call that is made less often than every %v will be denied", idle))
		}
		n.step.Removes = append(n.step.Removes, fmt.Sprintf("%s (%s): %s", part.Text, n.words.Policy(p.Key()), why))
	}
	for _, x := range orphaned {
		n.missing = ordered.Union(n.missing, x.Namespaces())
		if text := fmt.Sprintf("%s of %s with the namespace %s", x.Direction, n.words.Policy(p.Key()), List(x.Namespaces())); !slices.Contains(n.step.Removes, text) {
			n.step.Removes = append(n.step.Removes, text)
		}
	}

	name := api.PolicyName(p.Key())
	n.intent.Remove = append(n.intent.Remove, api.Removal{PolicyName: name, Permissions: reasons.Keys(append(permissionsOf(excess), orphaned...))})
	// The last policy of a known service marks it as protected.
	isLast := func(service string) bool { return len(now.Own(service)) == 1 }
	if p.wide || len(p.Types) == 0 || !slices.ContainsFunc(p.Selects, isLast) {
		n.intent.Tidy = append(n.intent.Tidy, name)
	}
}

// finishPruning has the writer make the edits, and adds their step to a plan.
func (r *Run) finishPruning(ctx context.Context, plan *Plan, n *pruning) error {
	if len(n.intent.Remove) == 0 {
		return nil
	}
	results, err := r.rework(ctx, plan, r.Opts.Out, n.intent)
	switch {
	case err != nil:
		return err
	case results[0].Obstacle != "":
		plan.Waitf("", "%s", results[0].Obstacle)
		return nil
	case len(results[0].docs) == 0 && len(n.step.Removes) > 0:
		plan.Waitf("", "the files are pruned already, and wait until they are applied")
		return nil
	case len(results[0].docs) == 0:
		return nil
	}

	step := &n.step
	for _, d := range results[0].docs {
		if d.Text == "" {
			n.causes = append(n.causes, "some policies have no effect")
			step.Removes = append(step.Removes, n.words.Policy(d.Key)+", which has no effect")
		}
	}
	if len(n.missing) > 0 {
		n.causes = append(n.causes, "rules name namespaces that do not exist: "+List(n.missing))
		step.Risks = append(step.Risks, "a namespace that you have yet to create loses its rules too")
	}
	step.Action = Prune
	step.State = Planned
	step.Effect = results[0].effect
	step.Risks = ordered.Union(step.Risks)
	step.expects = n.expects
	plan.Steps = append(plan.Steps, step)
	return r.setEdits(ctx, step, results[0].docs)
}
