package rollout

import (
	"context"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/exposure"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// withoutDenied removes the generated rules for calls that were once observed, but that the active policies deny.
// A rule with a reason stays, because it implements a decision or serves more than its own calls.
func (n *narrowing) withoutDenied(
	ctx context.Context, service string, d policy.Direction, rules []policy.Rule, fresh *policy.Policy,
) ([]policy.Rule, error) {
	table := reasons.Of(fresh)
	observed := slices.DeleteFunc(policytext.Parts(rules...), func(part policy.Rule) bool {
		x := reasons.Split(d, part)[0]
		return table.Permission(d, x.Peer, x.Port) != reasons.Reason{}
	})

	// The rules are previewed beside the active policies, with the precedence that they would get.
	probe := policy.Policy{Kind: policy.KindPolicy, Namespace: fresh.Namespace, Name: "narrowing"}
	for n.Facts.active(probe.Key()) != nil {
		probe.Name += "-2"
	}
	probe.Spec.PodSelector = fresh.Spec.PodSelector
	probe.Spec.NoIsolation = true
	if home := n.home(service, d, policy.KindPolicy); home != nil {
		probe.Spec.Priority = home.parsed.Spec.Priority
	}

	denied, err := n.opening(ctx, probe, d, observed)
	for _, part := range denied {
		text := exposure.Describe(service, reasons.Split(d, part)[0])
		n.Notef("%s was observed, but gets no rule, because the active policies deny it", quote.Text(text))
	}
	return policytext.Minus(rules, denied), err
}

// opening returns the parts that would admit a service or a recorded connection that is denied now. It bisects them,
// because each preview surveys all nodes.
func (r *Run) opening(
	ctx context.Context, probe policy.Policy, d policy.Direction, parts []policy.Rule,
) ([]policy.Rule, error) {
	if len(parts) == 0 {
		return nil, nil
	}
	policytext.SetRules(&probe, d, parts)
	text, err := policytext.Rewrite("", probe)
	if err != nil {
		return nil, err
	}
	p, err := r.Advisor.Preview(ctx, Change{Docs: []Document{{Key: probe.Key(), Text: text}}}.Request())
	if err != nil {
		return nil, err
	}

	opens := len(p.Opens) > 0 || (p.Effect != nil && slices.ContainsFunc(p.Effect.Changes, r.admitsService))
	switch {
	case !opens:
		return nil, nil
	case len(parts) == 1:
		return parts, nil
	}

	var out []policy.Rule
	for half := range slices.Chunk(parts, (len(parts)+1)/2) {
		found, err := r.opening(ctx, probe, d, half)
		if err != nil {
			return nil, err
		}
		out = append(out, found...)
	}
	return out, nil
}

// admitsService reports whether a change is a gain between two known services, and not only for future pods.
func (r *Run) admitsService(c api.PermissionChange) bool {
	known := func(name string) bool {
		return slices.ContainsFunc(r.Facts.Modes, func(m api.ServiceMode) bool { return m.Service == name })
	}
	return c.Gains != "" && known(c.Service) && known(c.Peer)
}
