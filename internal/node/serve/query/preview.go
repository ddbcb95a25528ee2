package query

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/internal/model/impact"
	"github.com/bulkhead-firewall/bulkhead/internal/model/sequence"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/helddenial"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/fanout"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/lint"
)

// Preview reports the effect of a request on the learned edges. It changes nothing, and no change waits for it.
func (q *Service) Preview(ctx context.Context, r api.ApplyRequest) (api.Preview, error) {
	q.preparePromotion(ctx, r)
	p, err := q.Desired.DryRun(r, api.NamespaceOf(ctx))
	if err != nil {
		return api.Preview{}, err
	}
	ev := q.Evidence(q.surveyFor(ctx, p))
	ev.EndsQuarantine = q.endsQuarantine(r.Decisions)
	out := impact.Of(&p.Plan, ev, api.NamespaceOf(ctx))
	impact.Mark(&out, r, q.Index.View())
	out.Reversal = p.Reversal
	out.Effect = impact.Permissions(&p.Plan, q.Index.View())
	if r.Kubernetes {
		out.Order, out.Transient = sequence.Of(&p.Plan, q.Index.View())
	} else {
		before := p.Base().At(q.Index.View())
		if calls, warning := helddenial.Unheld(before, before.With(p.After, p.Modes)); calls != nil {
			out.Transient, out.Warnings = calls, append(out.Warnings, warning)
		}
	}
	out.Findings = q.lint(p)
	for _, f := range out.Findings {
		out.Warnings = append(out.Warnings, f.Warning)
	}
	return out, nil
}

func (q *Service) previewPlan(ctx context.Context, p *desired.Plan) api.Preview {
	return impact.Of(&p.Plan, q.Evidence(q.surveyFor(ctx, p)), api.NamespaceOf(ctx))
}

// surveyFor queries the other nodes only if a plan can deny something, because other changes may be urgent. Otherwise it
// returns nil.
func (q *Service) surveyFor(ctx context.Context, p *desired.Plan) *impact.Evidence {
	if !impact.CanDeny(&p.Plan) {
		return nil
	}
	enforces := func(s identity.Service) bool { return p.Modes.Of(s) == policy.Enforce }
	ctx = fanout.WithFresh(ctx, affectedNodes(&p.Plan, q.Index.View(), enforces))
	survey := q.survey(ctx, restrictsLookups(p.Base().With(p.After, p.Modes)))
	survey.Planned = q.plannedFor(p, survey.Planned)
	return survey
}

// affectedNodes returns the nodes on which a plan may begin to deny calls of the selected services.
func affectedNodes(p *change.Plan, view *identity.View, selected func(identity.Service) bool) map[string]bool {
	affected := impact.Affected(p, view)
	nodes := map[string]bool{}
	for _, w := range view.Workloads {
		if !w.HostNetwork && affected(w.Service) && selected(w.Service) {
			nodes[w.Node] = true
		}
	}
	return nodes
}

// plannedFor returns the calls without traffic whose permission a plan must not take unasked, given those that have an edge.
func (q *Service) plannedFor(p *desired.Plan, recorded []flow.Edge) []flow.Edge {
	if len(p.Reverted) == 0 {
		edges := sync.OnceValue(q.Observer.AllEdges)
		hasEdge := func(k flow.Key) bool {
			_, found := edges().Edge(k)
			return found
		}
		return append(recorded, impact.AcceptedCalls(p.Base().At(q.Index.View()), hasEdge)...)
	}

	// A decision ends with the change that made it, so reverting that change does not contradict it.
	return slices.DeleteFunc(recorded, func(e flow.Edge) bool {
		d := e.Decision
		for _, change := range p.Reverted {
			d, _ = d.Without(change.ID, p.At)
		}
		return d.At.IsZero() || !d.Accepted
	})
}

// AffectedNodes returns the nodes of the services whose calls a plan may begin to deny, in any mode, and the nodes of all
// services in their namespaces.
func (q *Service) AffectedNodes(p *change.Plan) (affected, nearby map[string]bool) {
	view := q.Index.View()
	namespaces := map[string]bool{}
	affected = affectedNodes(p, view, func(s identity.Service) bool {
		namespaces[s.Namespace] = true
		return true
	})
	nearby = map[string]bool{}
	for _, w := range view.Workloads {
		if !w.HostNetwork && namespaces[w.Namespace] {
			nearby[w.Node] = true
		}
	}
	return affected, nearby
}

// Poll asks some nodes for their reports, for [Service.Known]. It calls done once for each, when the node has responded or failed.
func (q *Service) Poll(ctx context.Context, nodes []string, done func(node string)) {
	roster, report := q.Hub.Roster(), q.Cluster.Reporter()
	var pulled atomic.Bool // one differing ledger is enough, and the other nodes need not wait for it
	lookups := func(ctx context.Context, node string) {
		l, _ := q.calls.lookups.Ask(ctx, node, struct{}{})
		if l.Ledger != 0 && l.Ledger != q.Ledger.Sum() && !pulled.Swap(true) {
			q.Ledger.CatchUp(ctx, map[uint64]string{l.Ledger: node})
		}
	}
	fanout.Each(ctx, nodes, func(ctx context.Context, node string) {
		defer done(node)
		if node != q.Config.Node && roster.Of(node) == fanout.NodePresent { // failures are kept like responses
			routine.All(ctx,
				func(ctx context.Context) { _, _ = report(ctx, node) },
				func(ctx context.Context) { lookups(ctx, node) })
		}
	})
}

// Sweep is like Poll for the nodes whose reports are missing or outdated, except those that are being polled.
func (q *Service) Sweep(ctx context.Context, polled map[string]bool) {
	others := fanout.Asking(ctx, func(node string) bool { return !polled[node] })
	var running sync.WaitGroup
	running.Go(func() { q.Cluster.Survey(others) })
	running.Go(func() { _, _, _ = q.gatherLookups(others) })
	q.Protection.All(ctx) // Poll does not ask for it
	running.Wait()
}

// Known returns the evidence that gossip does not carry, from the latest report of each node. It asks no other node.
func (q *Service) Known(ctx context.Context) *impact.Evidence {
	return q.survey(fanout.Asking(ctx, func(string) bool { return false }), true)
}

func (q *Service) survey(ctx context.Context, withLookups bool) *impact.Evidence {
	var table *state.Table
	var names map[string][]string
	var running sync.WaitGroup
	if withLookups {
		running.Go(func() { names = q.LookedUp(ctx) })
	}
	running.Go(func() { table, _ = q.Protection.All(ctx) }) // ev names the nodes that do not answer
	ev := q.Observer.Evidence(ctx)
	running.Wait()

	var refused, planned []flow.Edge
	for i := range ev.Edges {
		switch e := &ev.Edges[i]; {
		case e.Refused():
			refused = append(refused, *e)
		case e.Decision.Accepted && e.Last.IsZero():
			planned = append(planned, *e)
		}
	}
	return &impact.Evidence{
		Refused:     refused,
		Planned:     planned,
		LookedUp:    names,
		Unseen:      ev.Unseen,
		Gaps:        ev.Gaps,
		Absences:    ev.Absences,
		Unread:      ev.Unread,
		NotReady:    q.Observer.NotReady(ev),
		Quarantines: table.State.Quarantines,
	}
}

// Evidence adds this node's current knowledge of the traffic to a copy of a survey, which may be nil.
func (q *Service) Evidence(survey *impact.Evidence) *impact.Evidence {
	var ev impact.Evidence
	if survey != nil {
		ev = *survey
	}
	ev.View = q.Index.View()
	ev.Edges = q.Observer.Edges()
	ev.Frames = q.droppedFrames
	return &ev
}

// lint returns the lint findings for the policies of a plan. Notes are omitted, except for ports
// opened to all clients.
func (q *Service) lint(p *desired.Plan) (out []api.LintFinding) {
	if len(p.Wanted) > desired.MaxLinted || len(p.Diff) == 0 {
		return nil
	}
	written := map[string]bool{} // the policies that the plan creates or changes
	for _, diff := range p.Diff {
		if diff.After != nil {
			written[diff.Key.String()] = true
		}
	}
	important := func(f lint.Finding) bool {
		if !written[f.Policy] || amongPlanWarnings(p, f) {
			return false
		}
		// A port that is open to all clients is often a typo: an extra "- " in YAML separates the ports from their peers.
		return f.Severity != lint.Note || q.opensUnusedPort(p.After.Full, f)
	}
	for _, f := range lint.Check(p.After.Full, q.Index.View(), lint.Options{Now: p.At, Strict: true, Keep: important}) {
		if len(out) < change.MaxWarnings {
			out = append(out, api.LintFinding{Warning: f.Brief(), Check: f.Check, Policy: f.Policy, Path: f.Path})
		}
	}
	return out
}

// amongPlanWarnings reports whether a plan reports a finding itself.
func amongPlanWarnings(p *desired.Plan, f lint.Finding) bool {
	switch f.Check {
	case "unknown-address-group":
		return true
	case "host-bits", "expired":
		return p.Cause == desired.CauseApply
	}
	return false
}

// ComparePlan previews a plan without querying other nodes.
func (q *Service) ComparePlan(p *desired.Plan) api.Preview {
	return impact.Of(&p.Plan, q.Evidence(nil), "")
}
