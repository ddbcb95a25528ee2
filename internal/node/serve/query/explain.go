package query

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/exposure"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/permit"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/explain"
)

// Explain returns the verdict for a connection and the reasons.
func (q *Service) Explain(ctx context.Context, r api.ExplainRequest) (api.Explanation, error) {
	if r.Protocol == api.ProtocolLookup {
		return q.explainLookup(ctx, r)
	}
	view := q.Index.View()
	protocol, err := identity.ParseProtocol(r.Protocol)
	if err != nil {
		return api.Explanation{}, api.Errorf(api.BadRequest, "%v", err)
	}

	services := q.directory(ctx, view)
	words := services.Words()
	x := api.Explanation{Notes: resolve.Notes(services, r.Client, r.Server)}
	ends, err := q.resolveEnds(ctx, services, &r, protocol, &x.Notes)
	if err != nil {
		return x, err
	}

	table := q.protectionOf(ctx, view, slices.Concat(ends.clients, ends.servers))
	state := table.State.At(view)
	verdict := func(c policy.Connection) policy.Verdict { return state.WithSet(state.Policies.Set).Decide(c).Verdict }
	pairs := q.pairs(ctx, view, ends, r, protocol, &x.Notes)
	c, note, err := explain.StandIn(len(ends.clients), len(ends.servers), pairs, verdict)
	if err != nil {
		return x, err
	}
	if note != "" {
		x.Notes = append(x.Notes, note)
	}

	// The verdict is that of the packets, which can differ from that of the request.
	if c.Lookup != "" && state.DecideSide(c, policy.Egress).LookupDenied {
		if why, _ := q.passesAnyway(ctx, c.Client.Workload, c.Lookup); why != "" {
			x.Notes = append(x.Notes, "the lookup of "+c.Lookup+" passes: "+why)
			c.Lookup = ""
		}
	}
	x.Notes = append(x.Notes, otherFamilyNotes(r, c, verdict, state.Outcome)...)
	x.Notes = append(x.Notes, resolutionNotes(view, words, r, c)...)
	x.Notes = append(x.Notes, exposure.PlacementNotes(state, c)...)
	if note := directory.RunNote(view, c.Client.Workload); note != "" {
		x.Notes = append(x.Notes, note)
	}
	c, probes := q.atProbe(ctx, state, c)
	c, limits := exposure.OnTheWire(view, state.Policies.Set, c)
	x.Notes = slices.Concat(x.Notes, probes, limits)

	q.explainVerdict(&x, state, view, c)
	addDisplayNames(&x, words)
	explainProtection(&x, table, c)
	explainBackends(&x, state, view, c)
	q.explainOtherEngines(ctx, &x, state, c)
	x.Seen = q.findEdge(view, c)
	addRemedy(&x, state, words, r, c)
	return x, nil
}

// callEnds are the workloads or addresses that the two names of a request stand for.
type callEnds struct {
	clients, servers []identity.Peer
	host             *namedHost // set if the server is a DNS name with a known address
}

// resolveEnds resolves the names of a request. If the client's hosts file has the server's name, it replaces that in r.
func (q *Service) resolveEnds(ctx context.Context, services *directory.Directory, r *api.ExplainRequest,
	protocol identity.Protocol, notes *[]string) (callEnds, error) {
	view := services.View()
	clients, err := resolve.All(services, r.Client)
	if err != nil {
		return callEnds{}, err
	}

	host := q.hostFor(ctx, view, clients[0], r.Server)
	isLookedUp := func() bool { return len(host.known) > 0 }
	server, entry, err := resolve.WithHostsEntry(services, clients[0].Workload, r.Server, q.hostsEntry(ctx), isLookedUp)
	if err != nil {
		return callEnds{}, err
	}
	if entry != "" {
		r.Server, host, *notes = server, namedHost{}, append(*notes, entry)
	}

	servers, isHost, err := q.resolveServers(services, clients[0], host, *r, protocol, notes)
	if err != nil {
		servers, _ = resolve.Host(view, r.Server)
		if servers == nil {
			return callEnds{}, err
		}
		isHost = true
	}
	ends := callEnds{clients: clients, servers: servers}
	if isHost {
		ends.host = &host
	}
	return ends, nil
}

// pairs returns a function that describes the connection from the client with one index to the server with another.
func (q *Service) pairs(ctx context.Context, view *identity.View, ends callEnds, r api.ExplainRequest,
	protocol identity.Protocol, notes *[]string) func(i, j int) (policy.Connection, error) {
	remoteNames := q.remoteNames(ctx, view, ends.clients, ends.servers[0], notes)
	return func(i, j int) (policy.Connection, error) {
		port, err := portOf(r, protocol, ends.servers[j])
		c := q.connection(view, ends.clients[i], ends.servers[j], protocol, port)
		if w := c.Client.Workload; w != nil && j == 0 && remoteNames[w.ID] != nil {
			c.Names = remoteNames[w.ID]
		}
		if ends.host != nil {
			c = ends.host.call(c)
		}
		return c, err
	}
}

// otherFamilyNotes says if policy treats the other address family of two services differently, as a rule for addresses can.
func otherFamilyNotes(r api.ExplainRequest, c policy.Connection, verdict, outcome func(policy.Connection) policy.Verdict) []string {
	namesAddress := slices.ContainsFunc([]string{r.Client, r.Server}, func(end string) bool {
		_, err := netip.ParseAddr(end)
		return err == nil
	})
	if namesAddress || c.Client.Workload == nil || c.Server.Workload == nil || !c.Protocol.HasPorts() {
		return nil
	}

	other := c
	other.Client.Addr = addrOf(c.Client, c.Client.Addr.Is4())
	other.Server.Addr = addrOf(c.Server, c.Client.Addr.Is4())
	if !other.Client.Addr.IsValid() || !other.Server.Addr.IsValid() {
		return nil
	}

	// If only one end enforces, the packets can differ although policy denies both families.
	about := fmt.Sprintf("this is about %s; from %s to %s, ", c.Client.Addr, other.Client.Addr, other.Server.Addr)
	switch {
	case outcome(other) != outcome(c):
		return []string{about + "the verdict is " + outcome(other).String()}
	case verdict(other) != verdict(c):
		return []string{about + "the verdict of policy is " + verdict(other).String()}
	}
	return nil
}

// addRemedy adds the command that allows a denied connection. For the world, it also replaces the fixes of both sides.
func addRemedy(x *api.Explanation, current *desired.Snapshot, words directory.Words, r api.ExplainRequest, c policy.Connection) {
	view := current.View
	x.Remedy = remedy(x, view, words, c)
	if x.Remedy == "" || (r.Client != policy.NetworkWorld && r.Server != policy.NetworkWorld) {
		return
	}

	decide := func(s *policy.Set, _ policy.Connection) policy.Decision { return current.WithSet(s).Decide(c) }
	whole := withoutExample(r, c)
	why := explain.Explain(view, current.Policies.Set, decide, whole)
	x.Egress.Fix = apirow.ExplainSide(why.Decision.Egress, why.Egress, c.Client).Fix
	x.Ingress.Fix = apirow.ExplainSide(why.Decision.Ingress, why.Ingress, c.Server).Fix
	x.Remedy = remedy(x, view, words, whole)
}

// withoutExample removes the address that represents the world in a verdict. Advice for it would help no real host.
func withoutExample(r api.ExplainRequest, c policy.Connection) policy.Connection {
	if r.Client == policy.NetworkWorld {
		c.Client.Addr = netip.Addr{}
	}
	if r.Server == policy.NetworkWorld {
		c.Server.Addr = netip.Addr{}
	}
	return c
}

// remedy returns the command that allows a denied connection, or "" if a rule is in the way.
func remedy(x *api.Explanation, view *identity.View, words directory.Words, c policy.Connection) string {
	for _, side := range []api.ExplainSide{x.Egress, x.Ingress} {
		if side.Verdict != policy.Allow.String() && (side.Fix == nil || side.Fix.YAML == "") {
			return ""
		}
	}
	calls := permit.CallsOf(view, c)
	if x.Policy == policy.Allow.String() || len(calls) == 0 {
		return ""
	}

	call := calls[0].Named()
	if len(calls) > 1 { // only the Service's address stands for all of its backends
		call.Server, call.Port = c.Server.Addr.String(), c.Port
	}
	return command.Allow(call.Shown(words.Name)).String()
}

func addDisplayNames(x *api.Explanation, words directory.Words) {
	x.ClientDisplayName = apirow.IfOther(words.End(x.Client), x.Client)
	x.ServerDisplayName = apirow.IfOther(words.End(x.Server), x.Server)
}

// resolutionNotes describes how the port name, the resolver and the DNS names of a request were resolved.
func resolutionNotes(view *identity.View, words directory.Words, r api.ExplainRequest, c policy.Connection) (notes []string) {
	if r.PortName != "" {
		port := flow.PortName(c.Protocol, c.Port)
		notes = append(notes, fmt.Sprintf("port %q of %s is %s", r.PortName, explain.NameOf(c.Server), port))
	}
	w := c.Client.Workload
	resolversUnknown := w != nil && !w.HostNetwork && !w.ResolversKnown()
	if resolversUnknown && view.IsKnownResolver(c.Server.Addr) {
		notes = append(notes, fmt.Sprintf("no node has reported the resolvers of %s, so %s is assumed to be one",
			explain.NameOf(c.Client), c.Server.Addr))
	}
	if len(c.Names) > 0 && c.Server.Addr == directory.SomeHost {
		notes = append(notes, fmt.Sprintf("this %s knows no address of %s for %s, so %s stands for it; "+
			"a rule for its real address may decide otherwise", words.Node(), c.Names[0], words.Name(r.Client), c.Server.Addr))
	} else if len(c.Names) > 0 {
		knows := fmt.Sprintf("%s knows %s as %s", words.Name(r.Client), c.Server.Addr, strings.Join(c.Names, ", "))
		if _, err := netip.ParseAddr(r.Server); err != nil { // the request includes a lookup, which the client may not have made yet
			knows = "after a lookup, " + knows
		}
		notes = append(notes, knows)
	}
	return notes
}

// explainVerdict fills in the verdict of a connection and the decision at each end.
func (q *Service) explainVerdict(x *api.Explanation, state *desired.Snapshot, view *identity.View, c policy.Connection) {
	decide := func(s *policy.Set, c policy.Connection) policy.Decision { return state.WithSet(s).Decide(c) }
	why := explain.Explain(view, state.Policies.Set, decide, c)
	side := func(dir policy.Direction, decision policy.SideDecision, reasons explain.Side, p identity.Peer) api.ExplainSide {
		mode := state.ModeOf(p)
		out := apirow.ExplainSide(decision, reasons, p)
		out.OnDeny = desired.DenyAction(q.Config.OnDeny, decision, dir, mode)
		if p.Workload != nil {
			out.Mode = mode.String()
			if state.UnreadableFor(p.Workload.ID) != "" {
				out.Fix = nil // the fix could name the stand-in of the unreadable policy
			}
		}
		return out
	}
	x.Verdict = state.Outcome(c).String()
	x.Policy = why.Decision.Verdict.String()
	x.Client = c.Client.String()
	x.Server = c.Server.String()
	x.Egress = side(policy.Egress, why.Decision.Egress, why.Egress, c.Client)
	x.Ingress = side(policy.Ingress, why.Decision.Ingress, why.Ingress, c.Server)
	x.OnDeny = cmp.Or(x.Egress.OnDeny, x.Ingress.OnDeny)
}

// connection describes a connection as a flow record would: each end as the other one sees it.
func (q *Service) connection(view *identity.View, client, server identity.Peer,
	protocol identity.Protocol, port uint16) policy.Connection {
	server = resolve.OwnResolver(view, client.Workload, server)
	if server.Kind == identity.VIP {
		server.Network = view.ServiceAt(identity.VIPKey{Addr: server.Addr, Protocol: protocol, Port: port})
	} else if server.Workload == nil {
		server = view.PeerFor(client.Workload, server)
	}
	if client.Workload == nil {
		client = view.ResolveClient(server.Workload, client)
	}
	return policy.Connection{
		Client:   client,
		Server:   server,
		Protocol: protocol,
		Port:     port,
		Names:    q.Dataplane.NamesKnown(client, server),
	}
}

// findEdge finds the edge of a connection in the graph.
func (q *Service) findEdge(view *identity.View, c policy.Connection) *api.Edge {
	for _, end := range []*identity.Peer{&c.Client, &c.Server} {
		if w := end.Workload; w != nil && w.HostNetwork { // its calls are recorded as those of its node
			*end = view.Peer(end.Addr)
		}
	}
	key := flow.Key{Client: flow.EndOf(c.Client), Protocol: c.Protocol, Port: c.Port}
	to := c.Destination(view)
	if to.Kind == identity.VIP && len(to.Backends) > 0 {
		key.Server = flow.EndOf(resolve.PodPeer(to.Backends[0].Workload))
		key.Port = to.Backends[0].Port
	} else {
		key.Server = flow.EndOf(to.Peer)
	}
	edges := q.Observer.AllEdges()
	e, found := edges.Edge(key)
	for _, name := range c.Names { // an edge to an outside host that was looked up is keyed by its DNS name
		if c.Server.Kind == identity.World && !found {
			key.Server = flow.End{Kind: identity.World, Name: name}
			e, found = edges.Edge(key)
		}
	}
	if !found {
		return nil
	}
	row := apirow.Edge(&e)
	return &row
}

// portOf returns the port of a request. A port name is resolved at the server.
func portOf(r api.ExplainRequest, protocol identity.Protocol, server identity.Peer) (uint16, error) {
	if r.PortName == "" {
		return r.Port, nil
	}
	if server.Workload == nil {
		return 0, api.Errorf(api.BadRequest, "port %q: %s is not a workload; use a number", r.PortName, r.Server)
	}
	port := server.Workload.PortNamed(r.PortName, protocol)
	if port == 0 {
		return 0, api.Errorf(api.NotFound, "port %q: %s has no %s port of that name",
			r.PortName, explain.NameOf(server), protocol)
	}
	return port, nil
}

// resolveServers resolves the server of a request. isHost means that it is a DNS name with a known address.
func (q *Service) resolveServers(services *directory.Directory, client identity.Peer, host namedHost, r api.ExplainRequest,
	protocol identity.Protocol, notes *[]string) (_ []identity.Peer, isHost bool, _ error) {
	view := services.View()
	resolver, hasResolver := resolve.NodeResolver(view, client.Workload)
	if hasResolver && r.Server == "node" && r.Port == 53 {
		return []identity.Peer{resolver}, false, nil
	}
	if addr, more := q.strictestAddr(view, client, host, protocol, r.Port); addr.IsValid() {
		*notes = append(*notes, more...)
		return []identity.Peer{view.Peer(addr)}, true, nil
	}
	servers, err := resolve.Servers(services, r.Server, r.Port)
	return servers, false, err
}
