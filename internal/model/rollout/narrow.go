package rollout

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/permit"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// planNarrowing returns the step that tries narrower policies as shadows. With files, the review of the commit takes the
// place of the shadows.
func (r *Run) planNarrowing(ctx context.Context, list []*excessQuestion) (plan Plan, err error) {
	groups := dependent(list)
	intents := make([]api.Rework, len(groups))
	rules := make([][]api.ProposedRule, len(groups))
	for i := range groups {
		groups[i] = r.withinFolder(ctx, &plan, groups[i])
		if intents[i], rules[i], err = r.narrowing(ctx, groups[i]); err != nil {
			return plan, err
		}
	}
	results, err := r.rework(ctx, &plan, r.Opts.Out, intents...)
	if err != nil {
		return plan, err
	}

	step := &Step{Action: TryNarrow, State: Planned}
	c := Change{Shadow: r.Opts.Out == ""}
	for i, result := range results {
		remaining := r.afterRevision(result.docs)
		if len(result.docs) > 0 && len(remaining) == 0 {
			r.revisionStep().absorb(groups[i])
			continue
		}

		for _, w := range groups[i] {
			r.addNarrowed(&plan, step, w, result)
		}
		step.Adds = append(step.Adds, result.Added...)
		step.Risks = append(step.Risks, r.strandedRisk(result.Stranded)...)
		if len(result.docs) > 0 {
			step.Rules = append(step.Rules, result.written(rules[i])...)
		}
		if c.Shadow {
			if remaining, err = shadowsFor(remaining); err != nil {
				return plan, err
			}
		}
		c.Docs = append(c.Docs, remaining...)
	}
	if len(c.Docs) == 0 {
		return plan, nil
	}

	if !c.Shadow {
		err = r.finishNarrowing(ctx, &plan, step, c.Docs)
		return plan, err
	}
	step.SetChange(c)
	plan.Steps = append(plan.Steps, step)
	return plan, nil
}

// withinFolder removes the policies that are not in the output directory from a group that also has an open direction. A new
// policy can isolate that direction, although only their owner can narrow those policies.
func (r *Run) withinFolder(ctx context.Context, plan *Plan, group []*excessQuestion) (out []*excessQuestion) {
	if r.Opts.Out == "" || !slices.ContainsFunc(group, func(w *excessQuestion) bool { return len(w.open) > 0 }) {
		return group
	}
	for _, w := range group {
		own := *w
		own.policies = nil
		for _, x := range w.policies {
			if key := policy.Key(x.PolicyName); r.editable(ctx, key) {
				own.policies = append(own.policies, x)
			} else {
				plan.Waitf(w.ID, "the answer to %s does not narrow %s, which is not in the folder; change it where it is defined, or answer keep",
					r.Facts.question(w.ID), r.Facts.Words.Policy(key))
			}
		}
		if len(own.policies)+len(own.open) > 0 {
			out = append(out, &own)
		}
	}
	return out
}

// dependent groups the questions that have a service in common. Each group is tried and promoted by itself.
func dependent(list []*excessQuestion) (groups [][]*excessQuestion) {
	for _, w := range list {
		joined := []*excessQuestion{w}
		groups = slices.DeleteFunc(groups, func(group []*excessQuestion) bool {
			related := slices.ContainsFunc(group, func(other *excessQuestion) bool { return intersect(w.services, other.services) })
			if related {
				joined = slices.Concat(group, joined)
			}
			return related
		})
		groups = append(groups, joined)
	}
	return groups
}

func intersect(a, b []string) bool {
	return slices.ContainsFunc(a, func(s string) bool { return slices.Contains(b, s) })
}

// addNarrowed adds a question to the step that narrows its policies, or says why the writer has made no edit for it.
func (r *Run) addNarrowed(plan *Plan, step *Step, w *excessQuestion, result reworked) {
	switch {
	case result.Obstacle != "":
		plan.Waitf(w.ID, "the answer to %s cannot be applied: %s", r.Facts.question(w.ID), result.Obstacle)
	case len(result.docs) > 0:
		step.Services = ordered.Union(step.Services, w.services)
		step.settles = append(step.settles, w.ID)
		for _, x := range w.policies {
			for _, part := range x.Parts {
				step.Removes = append(step.Removes, fmt.Sprintf("%s (%s)", part.Text, r.Facts.Words.Policy(policy.Key(x.PolicyName))))
			}
		}
	case r.Opts.Out != "" && len(w.policies) > 0:
		plan.Waitf(w.ID, "the answer to %s is in the files, and waits until they are applied", r.Facts.question(w.ID))
	default:
		plan.Notef("no narrower policy can be generated for %s; closing the %s isolates it",
			r.Facts.list(w.services), r.Facts.Words.Namespace())
	}
}

// narrowing returns the intent that removes the wide parts of some questions, and gives their services the generated
// rules for the ports on which they lose permissions. It also returns the reasons for those rules.
func (r *Run) narrowing(ctx context.Context, group []*excessQuestion) (intent api.Rework, rules []api.ProposedRule, err error) {
	lost := map[string][]reasons.Permission{} // by service
	for _, w := range group {
		var removed []reasons.Permission
		for _, d := range w.open {
			removed = append(removed, reasons.Permission{Direction: d})
		}
		for _, x := range w.policies {
			removed = append(removed, permissionsOf(x)...)
			if w.Answer == removeChoice {
				intent.Delete = append(intent.Delete, x.PolicyName)
			} else {
				intent.Remove = append(intent.Remove, api.Removal{PolicyName: x.PolicyName, Permissions: reasons.Keys(permissionsOf(x))})
			}
		}
		for _, service := range w.services {
			lost[service] = append(lost[service], removed...)
		}
		if r.Facts.answers[w.ID] == proposal.Keep && w.Answer == narrowChoice && len(w.services) > 0 {
			intent.Record = append(intent.Record, api.Answer{Service: w.services[0], Question: w.ID, Choice: narrowChoice})
		}
	}

	for _, service := range slices.Sorted(maps.Keys(lost)) {
		docs, err := r.generate(ctx, service)
		if err != nil {
			return intent, nil, err
		}
		_, overruled, err := r.splitAnswerRules(ctx, service)
		if err != nil {
			return intent, nil, err
		}
		v, err := r.revisionOf(ctx, service)
		if err != nil {
			return intent, nil, err
		}
		if len(docs) > 0 {
			contradicted := r.removeContradicted(&intent, service, v, lost[service])
			rules = append(rules, r.replace(&intent, service, docs, slices.Concat(lost[service], contradicted), overruled, v)...)
		}
	}
	return intent, rules, nil
}

// replace adds to an intent the generated rules of a service that replace lost permissions, and the new answers in v
// with their rules. The rule of an overruled answer replaces only those whose peers can overlap its own. It returns
// the reasons for what it adds.
func (r *Run) replace(intent *api.Rework, service string, generated []Document, lost []reasons.Permission, overruled []api.Addition,
	v *revision,
) []api.ProposedRule {
	fresh := ParseOne(generated[0].Text)
	add := api.Addition{Service: service, YAML: generated[0].Text, Permissions: v.permissions()}
	for _, x := range reasons.Allowed(fresh) {
		replaced := lost
		if slices.ContainsFunc(overruled, func(a api.Addition) bool { return slices.Contains(a.Permissions, x.Key()) }) {
			replaced = withPeersLike(x, lost)
		}
		if replaces(x, replaced) {
			add.Permissions = append(add.Permissions, x.Key())
		}
	}
	for _, d := range directions {
		isolated := slices.ContainsFunc(r.Facts.Own(service), func(p ActivePolicy) bool {
			return p.parsed != nil && p.parsed.Isolates(d) && !slices.Contains(intent.Delete, api.PolicyName(p.Key()))
		})
		if !isolated && fresh.Isolates(d) && replaces(reasons.Permission{Direction: d}, lost) {
			add.Isolate = append(add.Isolate, d.String())
		}
	}
	intent.Add = append(intent.Add, add)

	added := slices.DeleteFunc(reasons.Allowed(fresh), func(x reasons.Permission) bool { return !slices.Contains(add.Permissions, x.Key()) })
	rules := generated[0].reasonsFor(added)
	for _, companion := range generated[1:] {
		intent.Create = append(intent.Create, companion.Text)
		rules = append(rules, companion.reasonsFor(permissionsIn(companion.Text))...)
	}
	answers := proposal.Recorded(fresh)
	for _, id := range slices.Sorted(maps.Keys(answers)) {
		if !isAboutExcess(id) && r.Facts.answers[id] != answers[id] {
			intent.Record = append(intent.Record, api.Answer{Service: service, Question: id, Choice: answers[id]})
		}
	}
	return rules
}

// shadowsFor returns the documents that try edits as shadows.
func shadowsFor(edited []Document) (docs []Document, err error) {
	var edits []api.PolicyText
	for _, d := range edited {
		edits = append(edits, *d.Edit)
	}
	texts, err := permit.Shadows(edits)
	for i, text := range texts {
		docs = append(docs, Document{Key: edited[i].Key, Text: text})
	}
	return docs, err
}
