package observe

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/declared"
	"github.com/bulkhead-firewall/bulkhead/internal/model/patch"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/auditing"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/text/program"
)

// Review lists the edges that await a decision, and earlier decisions.
func (ob *Observer) Review(ctx context.Context) (api.Review, error) {
	ev := ob.Evidence(ctx)
	out := api.Review{Held: []api.HeldEdge{}, Incomplete: slices.Concat(ev.GapsIn(""), ev.Unread)}
	for _, d := range ev.Unseen {
		if !d.Inferred() {
			out.Unseen = append(out.Unseen, dependencyRow(d))
		}
	}
	permanent := ob.desired.Snapshot().At(ev.View).WithoutQuarantines().Permanent()
	out.Upstreams = patch.UpstreamsWithoutRule(ev.View, ev.Edges, permanent.World().Judge)

	pools := ev.heldPools()
	listed := map[flow.Pool]bool{}
	for _, e := range ev.Edges {
		if p, pooled := pools[e.Key]; pooled && e.Waits() { // one entry stands for all of its ports
			if listed[p] {
				continue
			}
			listed[p] = true
		}
		switch row := ob.reviewRow(ev, &e); row.State {
		case "": // there is nothing to decide
		case stateAlerted:
			out.Alerted = append(out.Alerted, row)
		case stateDenied:
			out.Denied = append(out.Denied, row)
		default:
			row.Pool = poolRow(pools[e.Key])
			out.Held = append(out.Held, row)
		}
	}
	ob.review.mu.Lock()
	defer ob.review.mu.Unlock()
	for _, p := range ob.review.probes {
		out.Probes = append(out.Probes, api.Probe{
			Workload: p.Client.String(),
			Service:  p.Service.String(),
			Server:   p.Server.String(),
			Ports:    p.Ports,
			First:    p.First,
			Last:     p.Last,
		})
	}
	return out, nil
}

func poolRow(p flow.Pool) *api.PortPool {
	if p.Last == 0 {
		return nil
	}
	return &api.PortPool{First: p.First, Last: p.Last}
}

func dependencyRow(d declared.Dependency) api.Dependency {
	row := api.Dependency{Reason: d.Reason}
	if d.Client.Kind == identity.Pod {
		row.Client = d.Client.String()
	}
	if d.Server != (flow.End{}) {
		row.Server = d.Server.String()
		row.Protocol = d.Protocol.String()
		row.Port = d.Port
	}
	return row
}

// decidable returns the edges that a request decides. Only held edges can be selected by their client alone.
func (ob *Observer) decidable(ev *Evidence, r api.ReviewRequest) (out []flow.Edge) {
	if r.Edges != nil {
		return ev.named(*r.Edges, r.Decision == "refuse")
	}

	pools := ev.heldPools()
	wanted := map[flow.Pool]bool{}
	for _, e := range ev.Edges {
		if p, pooled := pools[e.Key]; pooled && namesEdge(r, &e) {
			wanted[p] = true
		}
	}
	for _, e := range ev.Edges {
		ofClient := e.Waits() && r.Server == "" && e.Client.String() == r.Client
		named := namesEdge(r, &e) && ob.isDecidable(ev, &e)
		if ofClient || wanted[pools[e.Key]] || named {
			out = append(out, e)
		}
	}
	for _, d := range ev.Unseen {
		e := flow.Edge{Key: d.Key, Held: d.Reason}
		if d.Complete() && namesEdge(r, &e) {
			out = append(out, e)
		}
	}
	return out
}

// named returns the edges with the given names. One between known services need not be recorded or declared. withPools
// adds the undecided ports of their pools, which review lists as one entry.
func (ev *Evidence) named(names []api.Connection, withPools bool) (out []flow.Edge) {
	wanted := map[api.Connection]bool{}
	for _, name := range names {
		wanted[name] = true
	}

	pools := ev.heldPools()
	wantedPools := map[flow.Pool]bool{}
	for key, p := range pools {
		if withPools && wanted[patch.NameOf(key)] {
			wantedPools[p] = true
		}
	}

	for _, e := range ev.WithDeclared() {
		if wanted[patch.NameOf(e.Key)] || (wantedPools[pools[e.Key]] && e.Waits()) {
			out = append(out, e)
		}
	}

	for i := range out {
		delete(wanted, patch.NameOf(out[i].Key))
	}
	for _, name := range names {
		if key, valid := ev.betweenServices(name); valid && wanted[name] {
			delete(wanted, name)
			out = append(out, flow.Edge{Key: key})
		}
	}
	return out
}

// betweenServices returns the key of an edge if its name has two known services.
func (ev *Evidence) betweenServices(name api.Connection) (flow.Key, bool) {
	end := func(name string) (flow.End, bool) {
		s, err := identity.ParseService(name)
		runs := func(w *identity.Workload) bool { return w.Service == s }
		known := err == nil && s.String() == name && (ev.View.Remembered(s) != nil || slices.ContainsFunc(ev.View.In(s.Namespace), runs))
		return flow.End{Kind: identity.Pod, Service: s}, known
	}
	client, knownClient := end(name.Client)
	server, knownServer := end(name.Server)
	protocol, err := identity.ParseProtocol(name.Protocol)
	return flow.Key{Client: client, Server: server, Protocol: protocol, Port: name.Port}, knownClient && knownServer && err == nil
}

// WithDeclared returns the recorded edges, and those that a manifest declares between known ends.
func (ev *Evidence) WithDeclared() []flow.Edge {
	out := slices.Clip(ev.Edges)
	for _, d := range ev.Unseen {
		if d.Complete() {
			out = append(out, flow.Edge{Key: d.Key, Held: d.Reason})
		}
	}
	return out
}

// namesEdge reports whether a request names the client, server, protocol and port of an edge.
func namesEdge(r api.ReviewRequest, e *flow.Edge) bool {
	if e.Client.String() != r.Client || e.Protocol.String() != r.Protocol || e.Port != r.Port {
		return false
	}
	if e.Server.String() == r.Server || apirow.EndText(e, e.Server) == r.Server {
		return true
	}
	names := e.NameList()
	return len(names) > 0 && names[0] == r.Server
}

// heldPools returns the pool of each held edge that is decided together with the other ports of that pool.
func (ev *Evidence) heldPools() map[flow.Key]flow.Pool {
	out := map[flow.Key]flow.Pool{}
	for _, p := range flow.Pools(ev.Edges, func(e *flow.Edge) bool { return e.Count() > 0 }) {
		for i := range ev.Edges {
			if e := &ev.Edges[i]; p.Contains(e.Key) && e.Held == p.Reason() {
				out[e.Key] = p
			}
		}
	}
	return out
}

// Decide accepts or refuses one held edge, or all of a client. A decision can be reversed and is shared with other
// nodes.
func (ob *Observer) Decide(ctx context.Context, r api.ReviewRequest) (api.Review, error) {
	if r.Decision == api.DecisionWithdraw {
		return api.Review{Held: []api.HeldEdge{}}, ob.objectsReverted(ctx, r.Change)
	}
	if r.Decision == api.DecisionDraft && r.Edges != nil {
		return api.Review{Held: []api.HeldEdge{}}, ob.draftAcceptance(ctx, *r.Edges)
	}
	if r.Decision == program.Refuse {
		return api.Review{Held: []api.HeldEdge{}}, ob.refusePrograms(ctx, r.Client)
	}
	if r.Decision != "accept" && r.Decision != "refuse" {
		return api.Review{}, api.Errorf(api.BadRequest, "decision %q: want accept or refuse", r.Decision)
	}
	portWithoutServer := r.Server == "" && (r.Protocol != "" || r.Port != 0)
	if (r.Client == "" && r.Edges == nil) || portWithoutServer {
		return api.Review{}, api.Errorf(api.BadRequest,
			"want only a client, to select all of its held calls, or client, server, protocol and port")
	}
	ev := ob.Evidence(ctx)
	decision := ob.decision(ctx, r.Decision == "accept", r.Change)
	if r.Edges != nil {
		decision.Change = cmp.Or(decision.Change, changeOfFiles)
	}

	out := api.Review{Held: []api.HeldEdge{}}
	var changes []api.AuditChange
	var clients []string
	pools := ev.heldPools()
	for _, e := range ob.decidable(ev, r) {
		next := decision.Replacing(e.Decision)
		// No daemon would notice if the files were reverted before they are applied. An edge that awaits a decision gets it
		// immediately all the same, because it holds back the next step.
		if r.Unapplied && !decision.Accepted && !e.Waits() && !ob.isDenied(ev.View, &e) {
			next = e.Decision
			next.Unapplied = &decision
		}
		// "review refuse" repeats its request with the change that has removed the rules.
		if r.Edges == nil && r.Change != 0 && !decision.Accepted && patch.Retracted(&e) {
			next = e.Decision
			next.At, next.RemovedBy = decision.At, decision.Change
		}
		recorded := ob.recordDecision(e.Key, next)
		if !recorded {
			return out, api.Errorf(api.Internal, "%s: the graph is full; the decision was not recorded", e.Key)
		}
		before := ob.reviewRow(ev, &e)
		e.Decision = next
		after := ob.reviewRow(ev, &e)
		after.Pool = poolRow(pools[e.Key])
		out.Held = append(out.Held, after)
		clients = append(clients, e.Client.String())
		changes = append(changes, api.AuditChange{
			Name:   e.Key.String(),
			Before: cmp.Or(before.State, stateHeld),
			After:  after.State,
		})
	}
	if len(out.Held) == 0 {
		missing := "no call of " + r.Client
		if r.Server != "" {
			missing = fmt.Sprintf("no call %s → %s %s/%d", r.Client, r.Server, r.Protocol, r.Port)
		}
		return out, api.Errorf(api.NotFound, "%s is held; see: bulkhead review", missing)
	}
	ob.ReviewNow()
	for _, client := range ordered.Union(clients) {
		ob.hooks.Decided(client)
	}
	ob.audit.Record(ctx, "review", changes...)
	return out, ob.storeDecisions()
}

func (ob *Observer) storeDecisions() error {
	if stored := ob.storeLearned(); !stored {
		return api.Errorf(api.Internal, "the decision is active but not stored yet; see bulkhead status")
	}
	return nil
}

// draftAcceptance notes on refused edges that files allow them again, so that their new rules are not taken out of the files.
func (ob *Observer) draftAcceptance(ctx context.Context, names []api.Connection) error {
	draft := ob.decision(ctx, true, 0)
	draft.Change = changeOfFiles
	noted := false
	for _, e := range ob.Evidence(ctx).named(names, false) {
		if e.Refused() {
			e.Decision.Unapplied = &draft
			noted = ob.recordDecision(e.Key, e.Decision) || noted
		}
	}
	if !noted {
		return nil
	}
	ob.ReviewNow()
	return ob.storeDecisions()
}

// changeOfFiles stands for the change of a decision whose patch was written to files, and therefore has no number.
const changeOfFiles = "files"

func (ob *Observer) decision(ctx context.Context, accepted bool, change uint64) flow.Decision {
	var author store.Generation
	auditing.SetAuthor(ctx, &author)
	return flow.Decision{Accepted: accepted, At: ob.now().UTC(), By: author.Who, Change: ob.desired.Identify(change).ID}
}

// Accept records that the user has allowed edges, with a change unless that is 0.
func (ob *Observer) Accept(ctx context.Context, change uint64, keys []flow.Key) {
	ob.ReviewNow() // earlier changes of policies must not withdraw this decision
	decision := ob.decision(ctx, true, change)
	known := ob.AllEdges()
	for _, k := range keys {
		e, _ := known.Edge(k)
		ob.recordDecision(k, decision.Replacing(e.Decision))
	}
	ob.ReviewNow()
	ob.markDirty()
}

// recordDecision records a decision and reports whether the graph had room for it.
func (ob *Observer) recordDecision(k flow.Key, d flow.Decision) bool {
	// Add the edge only to baselines that were learned already. As the only entry of a baseline, it would make all other
	// edges of that service count as new.
	mayAdd := func(end flow.End) bool { return end.Kind != identity.Pod || ob.Baseline.Taught(end.Service) }
	if d.Accepted && mayAdd(k.Client) && mayAdd(k.Server) {
		ob.Baseline.Accept(k, d.At)
	}
	return ob.Graph.Decide(k, d)
}
