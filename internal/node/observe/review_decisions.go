package observe

import (
	"context"
	"fmt"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/node/auditing"
	"github.com/bulkhead-firewall/bulkhead/internal/node/base/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/node/store"
)

// Review lists held edges and earlier decisions.
func (ob *Observer) Review(context.Context) (api.Review, error) {
	ob.ReviewNow()
	out := api.Review{Held: []api.HeldEdge{}}
	for _, e := range ob.AllEdges().Edges() {
		if e.Waits() || !e.Decision.At.IsZero() {
			out.Held = append(out.Held, heldRow(&e))
		}
	}
	ob.review.mu.Lock()
	defer ob.review.mu.Unlock()
	for _, p := range ob.review.probes {
		out.Probes = append(out.Probes, api.Probe{Workload: p.Client.String(), Service: p.Service.String(), Server: p.Server.String(),
			Ports: p.Ports, First: p.First, Last: p.Last})
	}
	return out, nil
}

func heldRow(e *flow.Edge) api.HeldEdge {
	out := api.HeldEdge{Edge: apirow.Edge(e), State: "held", Reason: e.Held}
	if at := e.Decision.At; !at.IsZero() {
		out.State, out.By, out.Decided = "refused", e.Decision.By, &at
		if e.Decision.Accepted {
			out.State = "accepted"
		}
	}
	return out
}

// Decide accepts or refuses one held edge, or all of a client. A decision can be reversed and is shared with other
// nodes.
func (ob *Observer) Decide(ctx context.Context, r api.ReviewRequest) (api.Review, error) {
	if r.Decision != "accept" && r.Decision != "refuse" {
		return api.Review{}, api.Errorf(api.BadRequest, "decision %q: want accept or refuse", r.Decision)
	}
	if r.Client == "" || r.Server == "" && (r.Protocol != "" || r.Port != 0) {
		return api.Review{}, api.Errorf(api.BadRequest, "want a client alone, for all that is held of it, or client, server, protocol and port")
	}
	ob.ReviewNow()
	decision := ob.Decision(ctx, r.Decision == "accept")
	out := api.Review{Held: []api.HeldEdge{}}
	var changes []api.AuditChange
	for _, e := range ob.AllEdges().Edges() {
		wanted := e.Waits() && r.Server == "" || r.Server != "" && (e.Waits() || !e.Decision.At.IsZero()) && e.Server.String() == r.Server &&
			e.Protocol.String() == r.Protocol && e.Port == r.Port
		if !wanted || e.Client.String() != r.Client {
			continue
		}
		if !ob.Graph.Decide(e.Key, decision) {
			return out, api.Errorf(api.Internal, "%s: the graph is full; nothing was noted of it", e.Key)
		}
		before := heldRow(&e)
		e.Decision = decision
		after := heldRow(&e)
		out.Held = append(out.Held, after)
		changes = append(changes, api.AuditChange{Name: e.Key.String(), Before: before.State, After: after.State})
		if decision.Accepted {
			ob.Baseline.Accept(e.Key, decision.At)
		}
	}
	if len(out.Held) == 0 {
		what := "no edge of " + r.Client
		if r.Server != "" {
			what = fmt.Sprintf("no edge %s → %s %s/%d", r.Client, r.Server, r.Protocol, r.Port)
		}
		return out, api.Errorf(api.NotFound, "%s is held; see: bulkhead review", what)
	}
	ob.ReviewNow()
	ob.hooks.Decided(r.Client)
	ob.audit.Record(ctx, "review", changes...)
	if !ob.storeLearned() {
		return out, api.Errorf(api.Internal, "what was decided holds now, and is not stored yet; bulkhead status says why")
	}
	return out, nil
}

func (ob *Observer) Decision(ctx context.Context, accepted bool) flow.Decision {
	var who store.Generation
	auditing.SetAuthor(ctx, &who)
	return flow.Decision{Accepted: accepted, At: ob.now().UTC(), By: who.Who}
}

// AcceptEdge adds an edge to the baseline, and records the decision if the edge is held for review.
func (ob *Observer) AcceptEdge(e *flow.Edge, yes flow.Decision) {
	if e.Held != "" {
		ob.Graph.Decide(e.Key, yes)
	}
	ob.Baseline.Accept(e.Key, yes.At)
	ob.markDirty()
}
