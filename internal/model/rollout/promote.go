package rollout

import (
	"context"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// tried returns the shadows that are tried as the policies of a service.
func (f *Facts) tried(service string) []ActivePolicy {
	return f.selecting(service, func(p ActivePolicy) bool {
		return p.Shadow() && !p.wide && len(p.Types) > 0 && p.narrows() == "" && p.parsed != nil
	})
}

// shadowsOf returns the shadows that have the names of some documents.
func (f *Facts) shadowsOf(docs []Document) (out []ActivePolicy) {
	for _, p := range f.Policies {
		if p.Shadow() && slices.ContainsFunc(docs, func(d Document) bool { return d.Key == p.Key() }) {
			out = append(out, p)
		}
	}
	return out
}

// promotions returns the shadows of a service as active policies. They gain only the connections that were accepted.
func (r *Run) promotions(ctx context.Context, service string) (docs []Document, err error) {
	// The companions of a generated policy select other pods, so only the generator knows that they belong to it.
	generated, err := r.generate(ctx, service)
	if err != nil {
		return nil, err
	}
	shadows := r.Facts.tried(service)
	if len(generated) > 1 {
		shadows = append(shadows, r.Facts.shadowsOf(generated[1:])...)
	}

	for _, shadow := range shadows {
		d := &draft{text: shadow.YAML}
		if d.policy, err = policytext.Parse(shadow.YAML); err != nil {
			return nil, err
		}
		d.policy.Name = shadow.Key().Name
		d.policy.Shadow = false
		delete(d.policy.Annotations, policy.ModeAnnotation)

		doc := Document{Key: shadow.Key()}
		if shadow.exclusive() && len(shadow.Types) > 0 && d.policy.Native() {
			accepted, rules, err := r.accepted(ctx, service)
			if err != nil {
				return nil, err
			}
			for _, dir := range directions {
				if accepted != nil && d.policy.Isolates(dir) {
					d.add(dir, accepted.Rules(dir), accepted)
				}
			}
			doc.Rules = rules
		}
		if doc.Text, err = policytext.Rewrite(d.text, *d.policy); err != nil {
			return nil, err
		}
		doc.Generated = doc.Text
		docs = append(docs, doc)
	}
	return docs, nil
}

// accepted returns a policy with the accepted connections that a service's policies or shadows deny, or nil.
func (r *Run) accepted(ctx context.Context, service string) (*policy.Policy, []api.ProposedRule, error) {
	isAccepted := func(e api.HeldEdge) bool { return e.State == StateAccepted && touches(e.Edge, service) }
	if !slices.ContainsFunc(r.Facts.Review.Held, isAccepted) {
		return nil, nil, nil
	}
	p, err := r.Advisor.Propose(ctx, api.ProposalRequest{Service: service, Format: "native", AcceptedOnly: true})
	if err != nil || len(p.Policies) == 0 {
		return nil, nil, err
	}
	rules := slices.DeleteFunc(p.Policies[0].Rules, func(rule api.ProposedRule) bool { return rule.Basis != api.BasisAccepted })
	parsed, err := policytext.Parse(p.Policies[0].YAML)
	return parsed, rules, err
}

// shadowRemedies returns the commands that decide a connection which a shadow would deny.
func (r *Run) shadowRemedies(e api.Edge) []string {
	call := CallOf(e)
	if r.Facts.Team {
		return []string{command.Allow(call).Out(r.Opts.Out).String()}
	}
	return []string{command.Allow(call).Out(r.Opts.Out).String(), command.Deny(call).Out(r.Opts.Out).String()}
}
