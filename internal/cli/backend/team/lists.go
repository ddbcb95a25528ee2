package team

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/declared"
	"github.com/bulkhead-firewall/bulkhead/internal/model/history"
	"github.com/bulkhead-firewall/bulkhead/internal/model/impact"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/simulate"
)

// used returns the edges that had traffic. The others have only a review decision.
func (n *namespace) used() []flow.Edge {
	return slices.DeleteFunc(slices.Clone(n.edges), func(e flow.Edge) bool { return e.Unanswered() || e.Last.IsZero() })
}

func (n *namespace) graph() api.Graph {
	running := map[identity.Service]int{}
	for id, s := range n.services {
		running[id] = s.Replicas
	}
	return impact.Graph(n.used(), running, n.state.Modes.Of, func(e *flow.Edge) string { return n.published[e.Key].Verdict })
}

// flows returns one row for each edge, with the total of the connections that had its current verdict. Single
// connections are not published.
func (n *namespace) flows(service, verdict string) []api.Flow {
	out := []api.Flow{}
	filter := history.FlowFilter(api.FlowQuery{Service: service, Verdict: verdict}, n.view)
	world := n.world(n.state)
	for _, e := range n.used() {
		if row := n.flowRow(&world, &e); filter.Call(&row) {
			out = append(out, row)
		}
	}
	slices.SortStableFunc(out, func(a, b api.Flow) int { return a.Time.Compare(b.Time) })
	return out
}

func (n *namespace) flowRow(world *simulate.World, e *flow.Edge) api.Flow {
	row := api.Flow{
		Time:        e.Last,
		Event:       "total",
		Client:      e.Client.String(),
		Server:      apirow.EndText(e, e.Server),
		Protocol:    e.Protocol.String(),
		Port:        e.Port,
		AppProtocol: e.Application.Name,
		Process:     apirow.Edge(e).Process,
	}
	if e.Server.Kind == identity.World {
		row.Name = e.Server.Name
	}
	switch published := n.published[e.Key].Verdict; {
	case e.Denied() > 0 && (published == api.VerdictDeny || e.Passed() == 0):
		row.Verdict = policy.Deny.String()
		row.Count = e.Denied()
	case e.WouldDeny() > 0 && published == api.VerdictAlert:
		row.Verdict = policy.Alert.String()
		row.Count = e.WouldDeny()
	default:
		row.Verdict = policy.Allow.String()
		row.Count = e.Passed()
	}
	seen := resolve.SeenEdge(n.view, e)
	d, _, _ := world.Strictest(&seen)
	switch {
	case d.Egress.Verdict == policy.Deny:
		row.Rule = d.Egress.Reason
	case d.Ingress.Verdict == policy.Deny:
		row.Rule = d.Ingress.Reason
	default:
		row.Rule = cmp.Or(d.Ingress.Rule, d.Egress.Rule)
	}
	return row
}

func (n *namespace) alertsOf(kind string) []alert.Alert {
	out := []alert.Alert{}
	for _, a := range n.alerts {
		if kind == "" || string(a.Kind) == kind {
			out = append(out, a)
		}
	}
	slices.SortStableFunc(out, func(a, b alert.Alert) int { return a.Last.Compare(b.Last) })
	return out
}

// own returns the services of the namespace itself, sorted.
func (n *namespace) own() []identity.Service {
	return slices.DeleteFunc(resolve.SortedServices(n.services), func(s identity.Service) bool { return s.Namespace != n.name })
}

// directory returns the services of the namespace and their peers.
func (n *namespace) directory() *directory.Directory {
	return directory.Of(directory.Snapshot{View: n.view, Named: n.state.NamedServices(n.now)})
}

func (n *namespace) serviceModes() []api.ServiceMode {
	out := []api.ServiceMode{}
	for _, s := range n.own() {
		row := api.ServiceMode{
			Service:     s.String(),
			Mode:        n.state.Modes.Of(s).String(),
			ModeOrigin:  n.modeOrigin(s),
			Workloads:   n.services[s].Replicas,
			Application: directory.Application(n.view, s),
		}
		for _, dir := range []policy.Direction{policy.Egress, policy.Ingress} {
			isolated := func(w *identity.Workload) bool {
				return w.Service == s && len(n.state.Policies.Set.Selecting(w, dir)) > 0
			}
			if slices.ContainsFunc(n.view.In(n.name), isolated) || slices.ContainsFunc(n.view.Past(n.now), isolated) {
				row.Isolated = append(row.Isolated, dir.String())
			}
		}
		out = append(out, row)
	}
	return out
}

func (n *namespace) modeOrigin(s identity.Service) api.ModeOrigin {
	published := n.services[s].Modes
	switch {
	case published == nil: // the daemons are older
		return api.ModeOrigin{}
	case n.state.Modes.Of(s) > published.Min:
		return n.state.Modes.Origin(s)
	}
	return api.ModeOrigin{Source: published.Source, MaxMode: published.Max.String()}
}

func (n *namespace) policyRows() []api.Policy {
	out := n.state.Policies.Rows(n.view, n.now)
	for i, ref := range n.state.Policies.Refs() {
		if s := n.states[ref.Key].Status.Shadow; s != nil && ref.Shadow {
			out[i].Shadow = &api.Shadow{
				Since:   out[i].Applied,
				Passed:  s.Passed,
				Denied:  s.WouldDeny,
				Opened:  s.WouldAllow,
				Missing: []string{"only the daemons can check the evidence; review these counts instead"},
			}
		}
	}
	return out
}

// generate implements api.PathGenerate.
func (g *Graphs) generate(ctx context.Context, q url.Values) (string, error) {
	p, err := g.propose(ctx, api.ProposalRequest{
		Namespace: q.Get("namespace"), Service: q.Get("service"), Format: q.Get("format"),
		OpenSilent: q.Get("open-silent") == "true", ObservedOnly: q.Get("observed-only") == "true",
	}, true)
	return p.YAML, err
}

// Propose implements api.PathProposal.
func (g *Graphs) Propose(ctx context.Context, r api.ProposalRequest) (api.Proposal, error) {
	return g.propose(ctx, r, false)
}

func (g *Graphs) propose(ctx context.Context, r api.ProposalRequest, cannotAsk bool) (api.Proposal, error) {
	ofService, _, _ := strings.Cut(r.Service, "/")
	n, err := g.load(ctx, cmp.Or(ofService, r.Namespace, g.Namespace()))
	if err != nil {
		return api.Proposal{}, err
	}
	o := flow.Options{
		Namespace: n.name, Service: r.Service, Format: flow.Format(r.Format), Nodes: n.observers, Now: n.now,
		OpenSilent: r.OpenSilent, ObservedOnly: r.ObservedOnly, Active: n.state.Policies.Set, Answers: r.Answers,
		CannotAsk: cannotAsk, Unreported: n.unreported,
		Listening: map[identity.Service][]identity.ContainerPort{}, Profiles: map[identity.Service]flow.Profile{},
	}
	for id, s := range n.services {
		o.Listening[id] = s.Listening
		if s.Profile != nil {
			o.Profiles[id] = *s.Profile
		}
	}
	for _, gap := range n.gaps {
		o.Notes = append(o.Notes, "Incomplete: "+gap+".")
	}
	o.Notes = append(o.Notes, "Services without recorded connections get no policy.")
	return flow.Propose(flow.Suggest(declared.WithInferred(n.edges, n.unseen), n.view, o))
}
