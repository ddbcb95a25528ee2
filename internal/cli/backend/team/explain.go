package team

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/explain"
)

// Explain implements api.PathExplain. The decisions of policies outside the namespace are published only for recorded
// calls, so the verdict of any other call is unconfirmed.
func (g *Graphs) Explain(ctx context.Context, r api.ExplainRequest) (api.Explanation, error) {
	n, err := g.loadEither(ctx, r.Client, r.Server)
	if err != nil {
		return api.Explanation{}, err
	}
	if r.Protocol == api.ProtocolLookup {
		return n.explainLookup(r)
	}
	c, note, err := n.connection(r)
	if err != nil {
		return api.Explanation{}, err
	}

	edge := n.byConnection()[keyOf(c)]
	decide := func(set *policy.Set, c policy.Connection) policy.Decision {
		return n.world(n.state.WithSet(set)).Judge(c)
	}
	why := explain.Explain(n.view, n.state.Policies.Set, decide, c)
	side := func(d policy.SideDecision, reasons explain.Side, end identity.Peer) api.ExplainSide {
		out := apirow.ExplainSide(d, reasons, end)
		if end.Workload == nil {
			return out
		}
		out.Mode = n.state.ModeOf(end).String()
		if other := end.Workload.Namespace; other != n.name {
			out.Fix = nil
			if edge == nil {
				out.Verdict = "unknown"
				out.Reason = "your role cannot read the policies of namespace " + other
			} else if d.Verdict == policy.Allow {
				out.Reason = "the policies of namespace " + other + " do not deny it"
			}
		}
		return out
	}

	x := api.Explanation{
		Verdict: n.state.World().Outcome(why.Decision, c).String(),
		Policy:  why.Decision.Verdict.String(),
		Client:  c.Client.String(),
		Server:  c.Server.String(),
		Egress:  side(why.Decision.Egress, why.Egress, c.Client),
		Ingress: side(why.Decision.Ingress, why.Ingress, c.Server),
		Notes:   slices.Concat(n.gaps, addressGroups(n.policies)),
	}
	if edge == nil {
		x.Notes = append(x.Notes, "this call was not recorded, so the effect of policies outside "+n.name+" is unknown")
	} else if edge.Declared == "" {
		seen := apirow.Edge(&edge.Observed.Edge)
		x.Seen = &seen
	}
	if edge != nil {
		own := n.state.World().Judge(c)
		doubts := []string{unknownOrder(own.Egress, edge.Egress), unknownOrder(own.Ingress, edge.Ingress)}
		x.Notes = append(x.Notes, slices.DeleteFunc(doubts, func(text string) bool { return text == "" })...)
	}
	x.Partial = len(x.Notes) > 0
	x.Unconfirmed = x.Partial
	x.Notes = append(x.Notes, n.lag()...)
	if note != "" {
		x.Notes = append(x.Notes, note)
	}
	return x, nil
}

// explainLookup explains whether a client may look up a name. Only the daemons know the lists of administrators and the
// aliases that are valid now, so the verdict is unconfirmed.
func (n *namespace) explainLookup(r api.ExplainRequest) (api.Explanation, error) {
	clients, _, err := n.peers(r.Client, 0)
	if err != nil {
		return api.Explanation{}, err
	}
	x, client, err := n.state.ExplainLookup(n.directory().Words(), clients, r)
	if err != nil {
		return x, err
	}
	if client.Namespace != n.name {
		return api.Explanation{}, api.Errorf(api.Denied, "your role cannot read the policies of namespace %s", client.Namespace)
	}

	x.Partial, x.Unconfirmed = true, true
	x.Notes = append(n.lag(), "your role cannot read the lists of lookups outside "+n.name+", or the aliases that are valid now")
	return x, nil
}

// loadEither loads the namespace of the command, or else the first readable one among those of some ends.
func (g *Graphs) loadEither(ctx context.Context, ends ...string) (*namespace, error) {
	n, err := g.load(ctx, g.Namespace())
	for _, end := range ends {
		if name, _, isService := strings.Cut(end, "/"); isService && api.HasCode(err, api.Denied) {
			n, err = g.load(ctx, name)
		}
	}
	return n, err
}

// connection resolves the ends of a request. note says which workloads stand for their services.
func (n *namespace) connection(r api.ExplainRequest) (c policy.Connection, note string, err error) {
	protocol, err := identity.ParseProtocol(r.Protocol)
	if err != nil {
		return c, "", api.Errorf(api.BadRequest, "%v", err)
	}
	clients, _, clientErr := n.peers(r.Client, 0)
	if clientErr == nil {
		if a := resolve.HostAlias(cmp.Or(clients[0].Workload, &identity.Workload{}), r.Server); a.IsValid() {
			r.Server = a.String()
		}
	}
	servers, names, serverErr := n.peers(r.Server, r.Port)
	if host, name := resolve.Host(n.view, r.Server); serverErr != nil && host != nil {
		servers, names, serverErr = host, name, nil
	}
	if err := cmp.Or(clientErr, serverErr); err != nil {
		return c, "", err
	}

	pair := func(i, j int) (policy.Connection, error) {
		c := policy.Connection{Client: clients[i], Server: servers[j], Protocol: protocol, Port: r.Port, Names: names}
		if len(names) > 0 {
			c.Lookup = names[0]
		}
		if r.PortName != "" && c.Server.Workload != nil {
			c.Port = c.Server.Workload.PortNamed(r.PortName, protocol)
		}
		if r.PortName != "" && c.Port == 0 {
			return c, api.Errorf(api.NotFound, "port %q: %s has no such port; use a number", r.PortName, r.Server)
		}
		return c, nil
	}
	evaluate := n.world(n.state).Judge
	return explain.StandIn(len(clients), len(servers), pair, func(c policy.Connection) policy.Verdict { return evaluate(c).Verdict })
}

// peers resolves one end, which may be a DNS name that a service has called. port is 0 for the client.
func (n *namespace) peers(end string, port uint16) (peers []identity.Peer, names []string, err error) {
	for i := range n.edges {
		if e := &n.edges[i]; e.Server.Kind == identity.World && end != "" && e.Server.Name == end {
			if peers := resolve.SeenEdge(n.view, e).Servers; len(peers) > 0 {
				return peers, []string{end}, nil
			}
		}
	}
	if port == 0 {
		peers, err = resolve.All(n.directory(), end)
	} else {
		peers, err = resolve.Servers(n.directory(), end, port)
	}
	if api.HasCode(err, api.NotFound) {
		err = api.Errorf(api.NotFound, "%s is unknown: your role sees only the services with recorded calls in %s, and their peers; "+
			"list them with: kubectl bulkhead -n %[2]s graph", end, n.name)
	}
	return peers, nil, err
}
