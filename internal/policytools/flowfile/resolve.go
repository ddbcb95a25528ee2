package flowfile

import (
	"errors"
	"net/netip"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/policy/simulate"
	"github.com/bulkhead-firewall/bulkhead/policy/suite"
)

// Resolve finds the peers of a saved edge in the inventory, as a daemon does for the edges of its graph.
func Resolve(c *suite.Cluster, e *flow.Edge) simulate.Edge {
	seen := resolve.SeenEdge(c.View(), e)
	if len(seen.Clients) == 0 {
		seen.Clients = find(c, seen.Client, seen.Servers)
	}
	if len(seen.Servers) == 0 {
		seen.Servers = find(c, seen.Server, seen.Clients)
	}
	seen.Server = apirow.EndText(e, e.Server)
	return seen
}

// edgeOf reverses [apirow.Edge], as far as a row allows.
func edgeOf(row *api.Edge) (flow.Edge, error) {
	protocol, err := identity.ParseProtocol(row.Protocol)
	switch {
	case err != nil:
		return flow.Edge{}, err
	case row.Client == "" || row.Server == "":
		return flow.Edge{}, errors.New("want client and server")
	case row.Port == 0 && protocol.HasPorts():
		return flow.Edge{}, errors.New("want a port")
	}
	e := flow.Edge{
		Key:      flow.Key{Client: endOf(row.Client), Server: endOf(row.Server), Protocol: protocol, Port: row.Port},
		First:    row.First,
		Last:     row.Last,
		AtServer: flow.Tally{Allowed: row.Count, Denied: row.Denied},
		Clients:  members(row.Clients),
		Servers:  members(row.Servers),
	}
	if vip, err := netip.ParseAddrPort(row.VIP); err == nil {
		key := identity.VIPKey{Addr: vip.Addr(), Protocol: protocol, Port: vip.Port()}
		e.VIPs.Items = []flow.Seen[flow.Dialled]{{What: flow.Dialled{Key: key}}}
	}
	for _, name := range row.Names {
		e.Names.Items = append(e.Names.Items, flow.Seen[flow.DNSName]{What: flow.DNSName(name)})
	}
	if addr := e.Server.Addr; addr.IsValid() && len(row.Names) > 0 { // each name of an address has its own edge
		e.Server = flow.End{Name: row.Names[0]}
		e.Addrs.Items = []flow.Seen[netip.Addr]{{What: addr}}
	}
	if row.Verdict == api.VerdictHeld {
		e.Held = "see bulkhead review"
	}
	return e, nil
}

// endOf reverses [flow.End.String].
func endOf(text string) flow.End {
	if a, err := netip.ParseAddr(text); err == nil {
		return flow.End{Addr: a}
	}
	namespace, name, isService := strings.Cut(text, "/")
	switch {
	case isService:
		return flow.End{Kind: identity.Pod, Service: identity.Service{Namespace: namespace, Name: name}}
	case text == identity.Resolver.String():
		return flow.End{Kind: identity.Resolver}
	case text == identity.Node.String():
		return flow.End{Kind: identity.Node}
	}
	return flow.End{Kind: identity.Network, Name: text}
}

func members(names []string) (out flow.Earliest[flow.Member]) {
	for _, text := range names {
		namespace, name, _ := strings.Cut(text, "/")
		out.Items = append(out.Items, flow.Seen[flow.Member]{What: flow.Member{Namespace: namespace, Name: name}})
	}
	return out
}

// find resolves an end by the naming rules of test suites. That covers "node" and "world", whose addresses depend on
// the other end of the edge, and other names that the daemon does not accept.
func find(c *suite.Cluster, name string, otherEnd []identity.Peer) (out []identity.Peer) {
	var others []suite.Member
	for _, p := range otherEnd {
		if p.Workload != nil {
			others = append(others, suite.Member{Workload: p.Workload, Node: p.Workload.Node, Addrs: []netip.Addr{p.Addr}})
		}
	}
	matches, _ := c.Find(name, others) // an end without peers is reported as unknown
	for _, m := range matches {
		if len(others) > 0 {
			if _, a, ok := suite.Family(others[0], m); ok {
				m.Addrs = []netip.Addr{a}
			}
		}
		out = append(out, c.Peer(m))
	}
	return out
}
