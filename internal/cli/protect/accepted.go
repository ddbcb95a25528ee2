package protect

import (
	"context"
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/policyedit"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// lacksAccepted reports whether the policies of a service lack a rule for an accepted connection.
func (f *facts) lacksAccepted(service string) bool {
	return slices.ContainsFunc(f.review.Held, func(e api.HeldEdge) bool {
		return e.State == stateAccepted && e.Rule == "" && slices.Contains(e.DeniedBy, service)
	})
}

// additions returns the change that allows the accepted connections of a service, and nothing else. It edits a policy
// that selects only this service, or adds one.
func (r *run) additions(ctx context.Context, s *Service) ([]document, error) {
	d, fresh, err := r.acceptedRules(ctx, s.Name, "native")
	if err != nil {
		return nil, err
	}
	if fresh == nil {
		r.skipUpdate(s)
		return nil, nil
	}
	live, text := r.facts.exclusivePolicy(s.Name, fresh)
	if live != nil && !live.Native() {
		portable, parsed, err := r.acceptedRules(ctx, s.Name, "kubernetes")
		if err != nil {
			return nil, err
		}
		if parsed != nil && len(portable.rules) == len(d.rules) {
			d = portable
			fresh = parsed
		} else {
			live = nil // the existing NetworkPolicy cannot express all of the rules, so a native policy is added
		}
	}
	if live == nil {
		d, err = r.facts.underFreeName(d, "-accepted")
		return []document{d}, err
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
	return []document{{key: revision.Key, text: text, revision: &revision, rules: d.rules}}, nil
}

// acceptedRules returns a policy with only the accepted connections that a service denies, as a document and parsed.
// The parsed policy is nil if there are no such connections.
func (r *run) acceptedRules(ctx context.Context, service, format string) (document, *policy.Policy, error) {
	p, err := r.env.RawClient().Propose(ctx, api.ProposalRequest{Service: service, Format: format, AcceptedOnly: true})
	if err != nil || len(p.Policies) == 0 {
		return document{}, nil, err
	}
	own := p.Policies[0]
	rules := slices.DeleteFunc(own.Rules, func(rule api.ProposedRule) bool { return rule.Peer == "" || rule.Reason == api.ReasonOpen })
	return document{key: policy.Key(own.PolicyName), text: own.YAML, generated: own.YAML, rules: rules}, parseOne(own.YAML), nil
}

// skipUpdate lets a service go on although no rule can be generated for one of its accepted connections.
func (r *run) skipUpdate(s *Service) {
	r.report.Notes = append(r.report.Notes, s.Name+" denies an accepted connection for which no rule can be generated; "+
		"write it by hand, or refuse it; see: bulkhead review --all")
	s.Next = ""
	if s.Stage == Alert {
		s.Next = Enforce
		asRunning := api.ServiceMode{Service: s.Name, Workloads: 1}
		for _, b := range r.facts.blockers(asRunning, Enforce, r.opts) {
			s.block(r.opts.Accept, b)
		}
	}
}

// exclusivePolicy returns an active policy to which the rules of fresh can be added, with its text, or nil. Such a policy
// selects no other service, and isolates every direction that fresh isolates.
func (f *facts) exclusivePolicy(service string, fresh *policy.Policy) (live *policy.Policy, text string) {
	listsSeveral := func(x metav1.LabelSelectorRequirement) bool {
		return x.Operator == metav1.LabelSelectorOpIn && len(x.Values) > 1
	}
	for _, p := range f.own(service) {
		parsed := parseOne(p.YAML)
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

// underFreeName returns a generated policy under a name that no active policy has. If its own is taken, it gets the suffix.
func (f *facts) underFreeName(d document, suffix string) (_ document, err error) {
	isTaken := func(key policy.Key) bool {
		return slices.ContainsFunc(f.policies, func(p activePolicy) bool { return p.key() == key && !p.shadow() })
	}
	original := d.key
	for n := 1; isTaken(d.key); n++ {
		d.key.Name = original.Name + suffix
		if n > 1 {
			d.key.Name += fmt.Sprint("-", n)
		}
	}
	if d.key != original {
		d.text, err = policyedit.Revision{Key: original, Name: d.key.Name}.Apply(d.text)
		d.generated = d.text
	}
	return d, err
}
