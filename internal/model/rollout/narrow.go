package rollout

import (
	"context"
	"fmt"
	"maps"
	"slices"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/bulkhead-firewall/bulkhead/internal/model/exposure"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// narrowing is the edits that replace wide rules by generated ones.
type narrowing struct {
	*Run
	drafts drafts
	step   *Step
	added  map[string]*draft // the new policy of each service

	isOurs func(policy.Key) bool // no other tool or folder owns the policy
}

func (r *Run) newNarrowing(ctx context.Context, action Action) *narrowing {
	return &narrowing{
		Run: r, drafts: drafts{}, step: &Step{Action: action, State: Planned}, added: map[string]*draft{},
		isOurs: func(key policy.Key) bool { return r.editable(ctx, key) },
	}
}

// planNarrowing adds the step that tries narrower policies as shadows. With files, the review of the commit takes the
// place of the shadows.
func (r *Run) planNarrowing(ctx context.Context, list []*wideness) error {
	n := r.newNarrowing(ctx, TryNarrow)
	lost := map[string][]reasons.Permission{} // by service
	for _, w := range list {
		removed, err := n.removeWide(w)
		if err != nil {
			return err
		}
		for _, service := range w.services {
			lost[service] = append(lost[service], removed...)
		}
		n.step.settles = append(n.step.settles, w.ID)
	}

	n.step.Services = slices.Sorted(maps.Keys(lost))
	for _, service := range n.step.Services {
		for _, d := range directions {
			if err := n.replace(ctx, service, d, lost[service]); err != nil {
				return err
			}
		}
	}

	edits, err := n.drafts.edits()
	switch {
	case err != nil || len(list) == 0:
		return err
	case len(edits) == 0:
		r.Notef("no narrower policy can be generated for %s; closing the namespace isolates it", List(n.step.Services))
		return nil
	case r.Opts.Out != "":
		return n.finish(ctx, edits)
	}

	if effect, err := r.checkNarrowing(ctx, edits); effect == nil {
		r.Undecided = true
		return err
	}

	c := Change{Shadow: true}
	for _, e := range edits {
		doc, err := n.drafts[policy.Key(e.PolicyName)].shadow(groupOf(edits, e.Namespace))
		if err != nil {
			return err
		}
		c.Docs = append(c.Docs, doc)
	}
	n.step.SetChange(c)
	r.Report.Steps = append(r.Report.Steps, n.step)
	return nil
}

// removeWide removes the wide parts of a question, and returns the permissions that its services lose.
func (n *narrowing) removeWide(w *wideness) (lost []reasons.Permission, err error) {
	for _, d := range w.open {
		lost = append(lost, reasons.Permission{Direction: d})
	}
	for _, x := range w.policies {
		d, err := n.drafts.open(policy.Key(x.PolicyName), x.YAML)
		if err != nil {
			return nil, err
		}
		d.remove = w.Answer == removeChoice
		lost = append(lost, removeParts(d.policy, x.Parts)...)
		for _, part := range x.Parts {
			n.step.Removes = append(n.step.Removes, fmt.Sprintf("%s (%s)", part.Text, d.policy.Key()))
		}
	}
	return lost, nil
}

// replace adds the generated rules of one direction for the ports on which a service loses permissions.
func (n *narrowing) replace(ctx context.Context, service string, d policy.Direction, lost []reasons.Permission) error {
	lost = slices.DeleteFunc(slices.Clone(lost), func(x reasons.Permission) bool { return x.Direction != d })
	if len(lost) == 0 {
		return nil
	}

	docs, err := n.generate(ctx, service)
	if err != nil || len(docs) == 0 {
		return err
	}
	fresh, err := policytext.Parse(docs[0].Text)
	if err != nil || !fresh.Isolates(d) {
		return err
	}
	for _, companion := range docs[1:] {
		n.drafts[companion.Key] = &draft{text: companion.Text, policy: ParseOne(companion.Text)}
		n.step.Adds = ordered.Union(n.step.Adds, []string{companion.Key.String()})
	}

	rules := policytext.Without(fresh.Rules(d), func(part policy.Rule) bool {
		port := reasons.Split(d, part)[0].Port
		return !slices.ContainsFunc(lost, func(x reasons.Permission) bool { return overlap(x.Port, port) })
	})
	if rules, err = n.withoutDenied(ctx, service, d, rules, fresh); err != nil {
		return err
	}

	// A NetworkPolicy gets its replacement in place, so that other engines see the rules too, but only if it can express
	// them exactly. A DNS name, for example, would become one address or the whole internet.
	if n.home(service, d, policy.KindPolicy) == nil && n.home(service, d, policy.KindNetworkPolicy) != nil {
		if docs, err = n.GenerateAs(ctx, service, "kubernetes"); err != nil {
			return err
		}
		if len(docs) > 0 {
			if plain := ParseOne(docs[0].Text); plain != nil && len(policytext.Minus(rules, plain.Rules(d))) == 0 {
				fresh = plain
			}
		}
	}
	return n.add(service, d, rules, fresh)
}

// home returns an active policy of a kind that isolates a direction of only this service, or nil. A policy of another
// owner counts only if it is being narrowed itself.
func (n *narrowing) home(service string, d policy.Direction, kind string) *ActivePolicy {
	for _, p := range n.Facts.Own(service) {
		if p.Kind == kind && p.exclusive() && p.parsed.Isolates(d) && (n.drafts[p.Key()] != nil || n.isOurs(p.Key())) {
			return &p
		}
	}
	return nil
}

// add gives a service those rules of a generated policy that it lacks, and isolates their direction.
func (n *narrowing) add(service string, d policy.Direction, rules []policy.Rule, fresh *policy.Policy) (err error) {
	isolated := false
	for _, p := range n.Facts.Own(service) {
		current := p.parsed
		if edited := n.drafts[p.Key()]; edited != nil && edited.remove {
			continue
		} else if edited != nil {
			current = edited.policy
		}
		if current != nil && current.Isolates(d) {
			isolated = true
			rules = policytext.Minus(rules, current.Rules(d))
		}
	}
	answers := proposal.Recorded(fresh)
	maps.DeleteFunc(answers, func(id, choice string) bool {
		return n.Facts.answers[id] == choice || id == exposure.ServiceQuestion(service)
	})
	if isolated && len(rules)+len(answers) == 0 {
		return nil
	}

	target, err := n.target(service, d, fresh)
	if err != nil {
		return err
	}
	target.add(d, rules, fresh)
	target.record(answers)
	for _, rule := range rules {
		for _, x := range reasons.Split(d, rule) {
			n.step.Adds = append(n.step.Adds, exposure.Describe(service, x))
		}
	}
	return nil
}

// target returns the draft that takes the rules of a generated policy. It is a new one if the service has no home for them.
func (n *narrowing) target(service string, d policy.Direction, fresh *policy.Policy) (*draft, error) {
	if home := n.home(service, d, fresh.Kind); home != nil {
		return n.drafts.open(home.Key(), home.YAML)
	}

	if n.added[service] == nil {
		p := &policy.Policy{Kind: fresh.Kind, Namespace: fresh.Namespace, Name: fresh.Name}
		p.Spec.PodSelector = fresh.Spec.PodSelector
		for i := 2; n.Facts.active(p.Key()) != nil || n.drafts[p.Key()] != nil; i++ {
			p.Name = fmt.Sprint(fresh.Name, "-", i)
		}
		n.added[service] = &draft{policy: p}
		n.drafts[p.Key()] = n.added[service]
	}

	spec := &n.added[service].policy.Spec
	kind := networkingv1.PolicyTypeIngress
	if d == policy.Egress {
		kind = networkingv1.PolicyTypeEgress
	}
	if !slices.Contains(spec.PolicyTypes, kind) {
		spec.PolicyTypes = append(spec.PolicyTypes, kind)
	}
	return n.added[service], nil
}
