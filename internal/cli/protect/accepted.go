package protect

import (
	"context"
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/policyedit"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Additions returns the change that allows the accepted connections of a service, and nothing else. It edits a policy
// that selects only this service, or adds one.
func (r *run) Additions(ctx context.Context, s *rollout.Service) ([]rollout.Document, error) {
	d, fresh, err := r.acceptedRules(ctx, s.Name, "native")
	if err != nil {
		return nil, err
	}
	if fresh == nil {
		r.skipUpdate(s)
		return nil, nil
	}
	live, text := exclusivePolicy(r.Facts, s.Name, fresh)
	if live != nil && !live.Native() {
		portable, parsed, err := r.acceptedRules(ctx, s.Name, "kubernetes")
		if err != nil {
			return nil, err
		}
		if parsed != nil && len(portable.Rules) == len(d.Rules) {
			d = portable
			fresh = parsed
		} else {
			live = nil // the existing NetworkPolicy cannot express all of the rules, so a native policy is added
		}
	}
	if live == nil {
		d, err = r.Facts.UnderFreeName(d, "-accepted")
		return []rollout.Document{d}, err
	}
	existing := policyedit.Permissions(live)
	revision := policyedit.Revision{Key: live.Key()}
	revision.Add = slices.DeleteFunc(policyedit.Permissions(fresh), func(x policyedit.Permission) bool { return x.In(existing) })
	if len(revision.Add) == 0 {
		r.skipUpdate(s)
		return nil, nil
	}
	if text, err = revision.Apply(text); err != nil {
		return nil, fmt.Errorf("add the accepted connections of %s: %w", s.Name, err)
	}
	return []rollout.Document{{Key: revision.Key, Text: text, Revision: &revision, Rules: d.Rules}}, nil
}

// acceptedRules returns a policy with only the accepted connections that a service denies, as a document and parsed.
// The parsed policy is nil if there are no such connections.
func (r *run) acceptedRules(ctx context.Context, service, format string) (rollout.Document, *policy.Policy, error) {
	p, err := r.env.RawClient().Propose(ctx, api.ProposalRequest{Service: service, Format: format, AcceptedOnly: true})
	if err != nil || len(p.Policies) == 0 {
		return rollout.Document{}, nil, err
	}
	own := p.Policies[0]
	rules := slices.DeleteFunc(own.Rules, func(rule api.ProposedRule) bool { return rule.Peer == "" || rule.Reason == api.ReasonOpen })
	return rollout.Document{Key: policy.Key(own.PolicyName), Text: own.YAML, Generated: own.YAML, Rules: rules}, rollout.ParseOne(own.YAML), nil
}

// skipUpdate lets a service go on although no rule can be generated for one of its accepted connections.
func (r *run) skipUpdate(s *rollout.Service) {
	r.Report.Notes = append(r.Report.Notes, s.Name+" denies an accepted connection for which no rule can be generated; "+
		"write it by hand, or refuse it; see: bulkhead review --all")
	s.Next = ""
	if s.Stage == rollout.Alert {
		s.Next = rollout.Enforce
		asRunning := api.ServiceMode{Service: s.Name, Workloads: 1}
		for _, b := range r.Facts.Blockers(asRunning, rollout.Enforce, r.Opts) {
			s.Block(r.Opts.Accept, b)
		}
	}
}

// exclusivePolicy returns an active policy to which the rules of fresh can be added, with its text, or nil. Such a policy
// selects no other service, and isolates every direction that fresh isolates.
func exclusivePolicy(f *rollout.Facts, service string, fresh *policy.Policy) (live *policy.Policy, text string) {
	listsSeveral := func(x metav1.LabelSelectorRequirement) bool {
		return x.Operator == metav1.LabelSelectorOpIn && len(x.Values) > 1
	}
	for _, p := range f.Own(service) {
		parsed := rollout.ParseOne(p.YAML)
		if parsed == nil || len(p.Selects) > 1 || slices.ContainsFunc(parsed.Spec.PodSelector.MatchExpressions, listsSeveral) {
			continue
		}
		covers := func(d policy.Direction) bool { return parsed.Isolates(d) || !fresh.Isolates(d) }
		if !covers(policy.Ingress) || !covers(policy.Egress) {
			continue
		}
		if live == nil || parsed.Key() == fresh.Key() { // prefer the one with the generated name
			live = parsed
			text = p.YAML
		}
	}
	return live, text
}
