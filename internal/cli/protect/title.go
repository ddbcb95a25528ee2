package protect

import (
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// title says in one sentence what some steps do. It is their prompt, and their entry in the policy history.
func (r *run) title(steps []*rollout.Step) string {
	var joined []rollout.Step // one for each action
	for _, step := range steps {
		i := slices.IndexFunc(joined, func(s rollout.Step) bool { return s.Action == step.Action })
		if i < 0 {
			i, joined = len(joined), append(joined, rollout.Step{Action: step.Action, Until: step.Until})
		}
		all := &joined[i]
		all.Services = ordered.Union(all.Services, r.Facts.Words.Names(step.Services))
		if step.Application != "" {
			all.Services = append(all.Services, step.Application)
		}
		all.Rules = append(all.Rules, step.Rules...)
		all.Effect.Changes = append(all.Effect.Changes, step.Effect.Changes...)
		all.Change.Docs = append(all.Change.Docs, step.Change.Docs...)
	}
	if len(joined) == 2 {
		if title := r.titleWithNarrowing(joined[0], joined[1]); title != "" {
			return title
		}
	}
	return strings.Join(cli.Names(joined, r.titleOf), ", and ")
}

// titleWithNarrowing returns a title that says only once what a step has in common with a narrowing, or "".
func (r *run) titleWithNarrowing(first, second rollout.Step) string {
	common := slices.DeleteFunc(slices.Clone(second.Services), func(s string) bool { return !slices.Contains(first.Services, s) })
	switch {
	case first.Action == rollout.Try && second.Action == rollout.TryNarrow: // the first part says that nothing is blocked
		return r.titleOf(first) + ", and try narrower policies for " + services(second.Services)
	case second.Action != rollout.Narrow || first.Action != rollout.Enforce || len(common) < len(second.Services):
		return ""
	case len(common) == len(first.Services):
		return "narrow and enforce the policies of " + services(first.Services)
	}
	return r.titleOf(first) + ", and narrow those of " + services(common)
}

func (r *run) titleOf(step rollout.Step) string {
	names, node := services(step.Services), r.Facts.Words.Node()
	written := slices.DeleteFunc(slices.Clone(step.Change.Docs), rollout.Document.Deletes)
	policies := cli.Plural(len(written), "policy", "policies")
	switch step.Action {
	case rollout.Update:
		return "add the allowed calls to the policies of " + names
	case rollout.Revise:
		if len(step.Effect.Changes)+len(step.Rules) == 0 {
			return "save your answers about " + names
		}
		return "revise the policies of " + names + " for your answers"
	case rollout.Try:
		if !slices.ContainsFunc(step.Change.Docs, func(d rollout.Document) bool { return d.Edit == nil }) {
			return "set mode alert for " + names
		}
		if len(written) < len(step.Services) {
			return fmt.Sprintf("write %s, and set mode alert for %s", policies, names)
		}
		return "write " + policies + " in mode alert"
	case rollout.TryShadow:
		return "write policies that only raise alerts for " + names
	case rollout.Enforce, rollout.Promote:
		return "enforce the policies of " + names
	case rollout.TryLookups:
		return "raise alerts for DNS lookups of unknown names by " + names
	case rollout.RestrictLookups:
		return "block DNS lookups of unknown names by " + names
	case rollout.TryNode:
		return fmt.Sprintf("raise alerts for unknown calls from the %s to %s", node, names)
	case rollout.CloseNode:
		return fmt.Sprintf("block unknown calls from the %s to %s", node, names)
	case rollout.StartTrial:
		return fmt.Sprintf("let %s make new calls until %s (%s)", rollout.List(step.Services), cli.Date(*step.Until), cli.Until(step.Until))
	case rollout.EndTrial:
		return "delete the expired policies of the trial of " + names
	case rollout.Routes:
		return "allow the declared routes"
	case rollout.Prune:
		return "remove the rules that nothing needs"
	case rollout.TryNarrow:
		return "try narrower policies that only raise alerts for " + names
	case rollout.Narrow:
		return "narrow the policies of " + names
	case rollout.Discard:
		return "delete the policies that only raise alerts for " + names
	case rollout.Close:
		return "close " + rollout.List(step.Services) + " for future services"
	}
	return ""
}

// services names a few services, and counts more.
func services(names []string) string {
	const maxNamed = 3
	if len(names) > maxNamed {
		return fmt.Sprint(len(names), " services")
	}
	return strings.Join(names, ", ")
}

// enumerate joins the parts of a sentence with a conjunction before the last.
func enumerate(parts []string, conjunction string) string {
	last := len(parts) - 1
	if last < 2 {
		return strings.Join(parts, " "+conjunction+" ")
	}
	return strings.Join(parts[:last], ", ") + ", " + conjunction + " " + parts[last]
}

func (r *run) policyNames(docs []rollout.Document) string {
	return rollout.List(cli.Names(docs, func(d rollout.Document) string { return r.Facts.Words.Policy(d.Key) }))
}
