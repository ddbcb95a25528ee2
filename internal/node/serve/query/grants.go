package query

import (
	"context"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/patch"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/sources"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Review lists held edges, earlier decisions, denied lookups and proposed grants of source addresses.
func (q *Service) Review(ctx context.Context) (api.Review, error) {
	out, err := q.Observer.Review(ctx)
	if err == nil {
		out.Grants, err = q.proposedGrants()
	}
	if err == nil {
		out.Lookups, err = q.deniedLookups(ctx)
	}
	return out, err
}

func (q *Service) proposedGrants() ([]api.Grant, error) {
	return sources.Propose(q.Desired.Snapshot().Policies.Set, q.Index.View(), q.Pipeline.List.List())
}

// mentionGrants adds a comment to the generated policies of services that also need a grant. The grant itself is
// never generated, because it needs an operator's decision.
func (q *Service) mentionGrants(suggestions []flow.Suggestion) error {
	grants, err := q.proposedGrants()
	for _, g := range grants {
		for _, s := range suggestions {
			if s.Policy != nil && s.Service.String() == g.Service {
				s.Policy.Comment = append(s.Policy.Comment,
					"This service sends frames with a foreign source, which mode enforce drops without a grant: see bulkhead review.")
			}
		}
	}
	return err
}

// droppedFrames returns the recorded frames with a foreign source that a change would drop.
func (q *Service) droppedFrames(before, after *state.State) []api.PreviewRow {
	from := sources.State{Set: before.Policies.Set, Modes: before}
	to := sources.State{Set: after.Policies.Set, Modes: after}
	return sources.Breaks(before.View, from, to, q.Pipeline.List.List())
}

// grant adds the policies that grant the source addresses recorded in spoof alerts.
func grant(b *patch.Builder, alerts []alert.Alert) error {
	grants, err := sources.Propose(b.Writer.Set, b.Writer.View, alerts)
	for _, g := range grants {
		e := api.PolicyText{PolicyName: api.PolicyName{Kind: policy.KindClusterNetworkPolicy, Name: g.Policy}, After: g.YAML}
		if existing := b.Writer.Set.Find(policy.Key(e.PolicyName)); existing != nil {
			e.Before = existing.Text
		}
		if g.YAML != "" {
			b.Patch.Edits = append(b.Patch.Edits, e)
		}
		for _, note := range g.Notes {
			b.Notef("%s: %s", g.Service, note)
		}
	}
	return err
}
