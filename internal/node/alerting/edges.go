package alerting

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// ToOneOf reports whether an edge goes to one of the servers. An empty list matches all.
func ToOneOf(servers []string, e alert.Edge) bool {
	return len(servers) == 0 || slices.Contains(servers, e.Server) || e.Name != "" && slices.Contains(servers, e.Name)
}

// ServersOfAlert returns an error if a server is not part of the alert.
func ServersOfAlert(id string, servers []string, list []alert.Alert) error {
	var known []string
	for _, a := range list {
		for _, e := range EdgesOf(&a) {
			known = append(known, e.Server)
			if e.Name != "" {
				known = append(known, e.Name)
			}
		}
	}
	slices.Sort(known)
	known = slices.Compact(known)
	for _, s := range servers {
		if len(known) > 0 && !slices.Contains(known, s) {
			return api.Errorf(api.NotFound, "alert %s has no connection to %s; its servers are %s", id, s, strings.Join(known, ", "))
		}
	}
	return nil
}

// ConnectionOf returns the connection of an alert edge between two peers.
func ConnectionOf(client, server identity.Peer, e alert.Edge) policy.Connection {
	c := policy.Connection{Client: client, Server: server, Protocol: e.Protocol, Port: e.Port}
	if e.Name != "" {
		c.Names = []string{e.Name}
	}
	return c
}

// EndOfAlert returns the name by which the client of an alert can be resolved.
func EndOfAlert(a *alert.Alert) string {
	if a.Client.Service == "world" && a.Client.Addr.IsValid() {
		return a.Client.Addr.String()
	}
	return a.Client.Service
}

// EdgesOf returns the connections of an alert, if it has any.
func EdgesOf(a *alert.Alert) []alert.Edge {
	if a.Details == nil || a.Kind != alert.DeniedBy && a.Kind != alert.NewEdge {
		return nil
	}
	return a.Details.Edges
}

// edgeOfAlert finds the learned edge that an alert names. For an external host it falls back to the aggregate edge.
func edgeOfAlert(known []flow.Edge, a *alert.Alert, e alert.Edge) (found *flow.Edge) {
	for i := range known {
		x := &known[i]
		client, server := x.Client.String(), x.Server.String()
		if x.Client.Kind == identity.World {
			client = "world"
		}
		switch {
		case client != a.Client.Service || x.Protocol != e.Protocol || x.Port != e.Port:
		case server == e.Server, e.Name != "" && server == e.Name:
			return x
		case x.Server.Kind == identity.World && slices.ContainsFunc(x.Addrs.Items, func(s flow.Seen[netip.Addr]) bool { return s.What.String() == e.Server }):
			return x // its name was heard later
		case x.Server == flow.End{Kind: identity.World}:
			found = x
		}
	}
	return found
}
