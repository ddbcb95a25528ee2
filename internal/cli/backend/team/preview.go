package team

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/internal/model/impact"
	"github.com/bulkhead-firewall/bulkhead/internal/model/sequence"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const dryRunHint = "; for the daemons' own preview, run: kubectl apply --dry-run=server"

// Preview previews a request for the policies of one namespace, as the daemons would.
func (g *Graphs) Preview(ctx context.Context, r api.ApplyRequest) (api.Preview, error) {
	if r.Mode != "" || len(r.ModeLabels) > 0 {
		return api.Preview{}, api.Errorf(api.Denied, "only cluster administrators change modes; "+
			"to enforce your services through their policies, run: kubectl bulkhead protect")
	}
	if r.Do != api.DoApply && r.Do != api.DoDelete {
		return api.Preview{}, g.Denied
	}
	name, err := g.namespaceOf(&r)
	if err != nil {
		return api.Preview{}, err
	}
	n, err := g.load(ctx, cmp.Or(name, g.Namespace()))
	if err != nil {
		return api.Preview{}, err
	}
	p := change.New(n.state, n.now)
	r.Kubernetes = true
	if err := p.Request(&r, change.Options{Preview: true}); err != nil {
		return api.Preview{}, err
	}
	if err := p.Finish(); err != nil {
		return api.Preview{}, api.Errorf(api.BadRequest, "%v", err)
	}
	gaps := slices.Concat(n.gaps, addressGroups(slices.Concat(n.policies, p.Given)))
	out := impact.Of(&p, &impact.Evidence{View: n.view, Edges: n.used(), Unseen: n.unseen, LookedUp: n.lookedUp, Gaps: gaps, World: n.world}, n.name)
	out.Effect = impact.Permissions(&p, n.view)
	if out.Effect != nil {
		out.Effect.Overridable = len(out.Effect.Changes) > 0
	}
	impact.Mark(&out, r, n.view)
	out.Order, out.Transient = sequence.Of(&p, n.view)
	out.Risks = append(out.Risks, n.disagreements()...)
	if len(n.published) == 0 && impact.CanDeny(&p) { // the mode of a stopped service without calls is unknown
		out.Enforced = true
	}
	return out, nil
}

// namespaceOf returns the namespace of the policies of a request, or "" if it has none.
func (g *Graphs) namespaceOf(r *api.ApplyRequest) (name string, err error) {
	names := slices.Clone(r.Names)
	for _, file := range r.Files {
		list, err := policy.ParseAmong(file.Name, []byte(file.Data))
		if err != nil {
			return "", api.Errorf(api.BadRequest, "%v", err)
		}
		for i := range list {
			names = append(names, api.PolicyName(list[i].Key()))
		}
	}
	for _, n := range names {
		name = cmp.Or(name, n.Namespace)
		if n.Namespace == "" || n.Namespace != name {
			return "", g.refuse(fmt.Sprintf(
				"without them, a preview covers the policies of one namespace, so it cannot include %s", policy.Key(n)))
		}
	}
	return name, nil
}

// addressGroups describes the rules that cannot be evaluated, because AddressGroups are cluster-scoped.
func addressGroups(policies []policy.Policy) (out []string) {
	for _, p := range policies {
		for _, r := range slices.Concat(p.Spec.Ingress, p.Spec.Egress) {
			for _, peer := range r.Peers {
				if peer.AddressGroup != "" && !p.Shadow {
					out = append(out, fmt.Sprintf("%s uses AddressGroup %s, whose addresses are not published%s",
						p.Key(), peer.AddressGroup, dryRunHint))
				}
			}
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// disagreements checks the evaluation of the current policies against the verdicts that the daemons published.
func (n *namespace) disagreements() []string {
	world := n.world(n.state)
	denies := func(verdict string) bool { return verdict == api.VerdictDeny || verdict == api.VerdictAlert }
	var edges []string
	for _, e := range n.used() {
		published := n.published[e.Key].Verdict
		if published != "" && denies(published) != denies(impact.Verdict(&world, n.view, &e)) {
			edges = append(edges, e.Key.String())
		}
	}
	if len(edges) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("the daemons published another verdict for %s (%s): "+
		"a policy changed in the last seconds, or the verdict depends on facts that are not published%s",
		count.Of(len(edges), "call", "calls"), apirow.FirstNames(edges), dryRunHint)}
}
