package past

import (
	"cmp"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// maxEdges limits the edges of a graph.
const maxEdges = 100_000

// byStrictness orders the verdicts of an edge.
var byStrictness = []string{api.VerdictOpen, api.VerdictAllow, api.VerdictAlert, api.VerdictDeny}

type edgeKey struct {
	client, server, protocol string
	port                     uint16
}

type edge struct {
	api.Edge
	egress, ingress side
}

// side is what one end of an edge reported.
type side struct {
	passed, denied uint64
	verdict        string    // of the latest row
	first, last    time.Time // of that row
}

func (g *graph) addCalls(page api.Records) {
	for _, f := range page.Calls {
		if f.Direction == "" || f.Event == "spoof" || f.Event == "raw" || f.Event == api.ProtocolLookup {
			continue // a frame or a lookup, and not a connection
		}
		if e := g.edgeOf(f); e != nil {
			f.Last = ordered.Earlier(f.Last, g.at)
			e.add(f)
		}
	}
}

// edgeOf returns the edge of a row, or nil. As in the current graph, outside clients are one end, and so are the
// addresses of a DNS name.
func (g *graph) edgeOf(f api.Flow) *edge {
	client, server := f.Client, cmp.Or(f.Backend, f.Server)
	if client == "" || server == "" {
		return nil // a sum over peers, which has a gap
	}
	if isAddress(client) {
		client = "world"
	}

	key := edgeKey{client, cmp.Or(f.Name, server), f.Protocol, cmp.Or(f.BackendPort, f.Port)}
	switch {
	case g.edges[key] != nil:
	case len(g.edges) >= maxEdges:
		g.omitted++
	default:
		g.addNode(client, f.ClientWorkload != "")
		g.addNode(server, f.ServerWorkload != "" || f.Backend != "")
		g.edges[key] = &edge{Edge: api.Edge{Client: client, Server: server, Protocol: f.Protocol, Port: key.port, First: f.Time,
			Clients: []string{}, Servers: []string{}, Names: withName(nil, f.Name)}}
	}
	return g.edges[key]
}

func (e *edge) add(f api.Flow) {
	e.First, e.Last = ordered.Earlier(e.First, f.Time), ordered.Later(e.Last, f.Last)
	e.Clients, e.Servers = withName(e.Clients, f.ClientWorkload), withName(e.Servers, f.ServerWorkload)
	e.AppProtocol, e.Process = cmp.Or(e.AppProtocol, f.AppProtocol), cmp.Or(e.Process, f.Process)

	s := &e.egress
	if f.Direction == "ingress" {
		s = &e.ingress
	}
	if f.Verdict == api.VerdictDeny {
		s.denied += f.Count
	} else {
		s.passed += f.Count
	}
	if cmp.Or(f.Last.Compare(s.last), f.Time.Compare(s.first)) > 0 {
		s.verdict, s.first, s.last = f.Verdict, f.Time, f.Last
		if f.Verdict == api.VerdictAllow && f.Policies == "" {
			s.verdict = api.VerdictOpen
		}
	}
}

// verdict returns the outcome of the latest connection, which the stricter end decided.
func (e *edge) verdict() string {
	client, server := e.egress, e.ingress
	switch {
	case client.verdict == api.VerdictDeny && server.last.After(client.last): // a later one arrived
		return server.verdict
	case slices.Index(byStrictness, client.verdict) > slices.Index(byStrictness, server.verdict):
		return client.verdict
	}
	return server.verdict
}

func (g *graph) finishEdges() []api.Edge {
	out := make([]api.Edge, 0, len(g.edges))
	for _, e := range g.edges {
		e.Count = e.egress.passed
		if e.ingress.verdict != "" { // the server knows which of them got in
			e.Count = e.ingress.passed
		}
		e.Denied = e.egress.denied + e.ingress.denied
		e.Verdict = e.verdict()
		out = append(out, e.Edge)
	}
	slices.SortFunc(out, func(a, b api.Edge) int {
		return cmp.Or(cmp.Compare(a.Client, b.Client), cmp.Compare(a.Server, b.Server), cmp.Compare(a.Protocol, b.Protocol), cmp.Compare(a.Port, b.Port))
	})
	return out
}
