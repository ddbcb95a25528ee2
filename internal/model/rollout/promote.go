package rollout

import (
	"context"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
)

// tried returns the shadows that are tried as the policies of a service.
func (f *Facts) tried(service string) []ActivePolicy {
	return f.selecting(service, func(p ActivePolicy) bool {
		return p.Shadow() && !p.wide && len(p.Types) > 0 && p.parsed != nil && p.tries().Group == ""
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

// promotion returns the intent that makes the shadows of a service active. They gain only the accepted connections.
func (r *Run) promotion(ctx context.Context, service string) (intent api.Rework, rules []api.ProposedRule, err error) {
	generated, err := r.generate(ctx, service)
	if err != nil {
		return intent, nil, err
	}
	var permissions []string
	for _, d := range generated {
		permissions = append(permissions, reasons.Keys(permissionsIn(d.Text))...)
	}

	// The companions of a generated policy select other pods, so only the generator knows that they belong to it.
	for _, shadow := range append(r.Facts.tried(service), r.Facts.shadowsOf(generated[min(len(generated), 1):])...) {
		intent.Promote = append(intent.Promote, api.Promotion{PolicyName: api.PolicyName(shadow.Key()), Generated: permissions})
	}
	r.fold(ctx, &intent, service)
	intent.Add, rules, err = r.accepted(ctx, service)
	return intent, rules, err
}

// accepted returns the addition of the accepted connections that a service's policies or shadows deny, if there are any.
func (r *Run) accepted(ctx context.Context, service string) ([]api.Addition, []api.ProposedRule, error) {
	isAccepted := func(e api.HeldEdge) bool { return e.State == StateAccepted && touches(e.Edge, service) }
	if !slices.ContainsFunc(r.Facts.Review.Held, isAccepted) {
		return nil, nil, nil
	}
	p, err := r.Advisor.Propose(ctx, api.ProposalRequest{Service: service, Format: "native", AcceptedOnly: true})
	if err != nil || len(p.Policies) == 0 {
		return nil, nil, err
	}
	own := p.Policies[0]
	rules := slices.DeleteFunc(own.Rules, func(rule api.ProposedRule) bool { return rule.Basis != api.BasisAccepted })
	return []api.Addition{{Service: service, YAML: own.YAML, Permissions: reasons.Keys(permissionsIn(own.YAML))}}, rules, nil
}
