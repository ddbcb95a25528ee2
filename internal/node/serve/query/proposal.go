package query

import (
	"context"
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/declared"
)

// Generate returns policies that allow the learned edges, as YAML. Its callers predate questions.
func (q *Service) Generate(ctx context.Context, r api.GenerateRequest) (string, error) {
	p, err := q.propose(ctx, api.ProposalRequest{
		Namespace:    r.Namespace,
		Service:      r.Service,
		Format:       r.Format,
		OpenSilent:   r.OpenSilent,
		ObservedOnly: r.ObservedOnly,
	}, true)
	return p.YAML, err
}

// Propose returns policies that allow the learned edges, with the reason for each rule.
func (q *Service) Propose(ctx context.Context, r api.ProposalRequest) (api.Proposal, error) {
	return q.propose(ctx, r, false)
}

func (q *Service) propose(ctx context.Context, r api.ProposalRequest, cannotAsk bool) (api.Proposal, error) {
	format := flow.Format(r.Format)
	if format != "" && format != flow.Native && format != flow.Kubernetes {
		return api.Proposal{}, api.Errorf(api.BadRequest, "format %q: want native or kubernetes", r.Format)
	}
	ev := q.Observer.Evidence(ctx)
	o := flow.Options{
		Namespace:    r.Namespace,
		Service:      r.Service,
		Format:       format,
		OpenSilent:   r.OpenSilent,
		ObservedOnly: r.ObservedOnly,
		LabelOrder:   q.Config.LabelOrder,
		Nodes:        q.Cluster.Observers(),
		Now:          q.Now(),
		Active:       q.Desired.Snapshot().Policies.Set,
		Answers:      r.Answers,
		CannotAsk:    cannotAsk,
		Deleted:      q.Observer.IsDeleted,
		Retired:      q.Observer.Retired(ev.Edges),
		RouteParents: ev.RouteParents,
		Unreported:   ev.Unreported,
		Listening:    map[identity.Service][]identity.ContainerPort{},
	}
	if r.AcceptedOnly {
		return proposeAccepted(q.Observer.AcceptedWithoutRule(ev, r.Service), ev.View, o)
	}
	for s, report := range ev.Services {
		o.Listening[s] = report.Listening
	}
	for _, gap := range ev.GapsIn(r.Namespace) {
		o.Notes = append(o.Notes, "Incomplete: "+gap+".")
	}
	if text := q.Attach.DockerResolverWarning(); text != "" {
		o.Notes = append(o.Notes, text+".")
	}
	notAllowed := slices.DeleteFunc(slices.Clone(ev.Unseen), declared.Dependency.Inferred)
	if len(notAllowed) > 0 && o.Service == "" && o.Namespace == "" {
		o.Notes = append(o.Notes, fmt.Sprintf("Declared but not seen, and not allowed: %d, see bulkhead review.", len(notAllowed)))
	}
	suggestions := flow.Suggest(declared.WithInferred(ev.Edges, ev.Unseen), ev.View, o)
	if err := q.mentionGrants(suggestions); err != nil {
		return api.Proposal{}, err
	}
	return flow.Propose(suggestions)
}

// proposeAccepted returns a policy that allows the given edges and nothing else, except for the range of a port pool,
// which review offers as a whole. It isolates only the directions of those edges.
func proposeAccepted(edges []flow.Edge, view *identity.View, o flow.Options) (api.Proposal, error) {
	for i := range edges {
		edges[i].AtClient.Allowed++ // an accepted dependency counts although it was never used
	}
	o.OpenSilent = true
	o.ObservedOnly = len(flow.Pools(edges, (*flow.Edge).Allowed)) == 0
	// Ignore the answers to earlier proposals, also those in the active policies, because they could widen these rules.
	o.Active = nil
	o.Answers = nil
	return flow.Propose(flow.Suggest(edges, view, o))
}
