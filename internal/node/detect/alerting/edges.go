package alerting

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// BlockPrefix is followed by an alert ID in the name of a policy that blocks its connections.
const BlockPrefix = "block-"

// Select returns the alerts with an ID, limited to some of their [alert.Alert.Subjects] if any are given. The ID may be
// that of one client within an incident.
func (am *Manager) Select(id string, subjects []string) ([]alert.Alert, error) {
	list := slices.DeleteFunc(am.alerts.List.List(), func(a alert.Alert) bool { return !hasID(&a, id) })
	if len(list) == 0 || id == "" { // an empty ID would match every alert without a ClientID
		return nil, api.Errorf(api.NotFound, "alert %q: not known; list alerts with: bulkhead alerts", id)
	}
	if len(subjects) == 0 {
		return list, nil
	}
	for _, s := range subjects {
		if !hasSubject(list, s) {
			available := cmp.Or(strings.Join(subjectsOf(list), ", "), "none")
			return nil, api.Errorf(api.NotFound, "alert %s has no connection to %s; it has: %s", id, s, available)
		}
	}
	for i := range list {
		list[i] = list[i].Only(subjects...)
	}
	return list, nil
}

// hasID reports whether an ID is that of a listed alert, or of its incident.
func hasID(a *alert.Alert, id string) bool { return a.ID == id || a.Details.ClientID == id }

// ownID returns the ID of a listed alert, regardless of its incident.
func ownID(a *alert.Alert) string { return cmp.Or(a.Details.ClientID, a.ID) }

// SelectToAllow is like Select, but without subjects it omits the later steps of a possible scan.
func (am *Manager) SelectToAllow(id string, subjects []string) ([]alert.Alert, error) {
	list, err := am.Select(id, subjects)
	if len(subjects) == 0 {
		list = slices.DeleteFunc(list, func(a alert.Alert) bool { return a.NeedsOwnID(id) })
	}
	return list, err
}

// hasSubject reports whether a subject selects a part of some alert.
func hasSubject(list []alert.Alert, subject string) bool {
	return slices.ContainsFunc(list, func(a alert.Alert) bool {
		selected := a.Only(subject)
		return len(selected.Subjects()) > 0
	})
}

func subjectsOf(list []alert.Alert) (out []string) {
	for i := range list {
		out = append(out, list[i].Subjects()...)
	}
	return ordered.Union(out)
}

// ConnectionOf returns the connection of an alert edge between two peers.
func ConnectionOf(client, server identity.Peer, e alert.Edge) policy.Connection {
	c := policy.Connection{Client: client, Server: server, Protocol: e.Protocol, Port: e.Port}
	if e.Name != "" {
		c.Names = []string{e.Name}
	}
	return c
}

// ClientOf returns the name by which the client of an alert's edge can be resolved. Of several outside clients, that is
// the first.
func ClientOf(a *alert.Alert, e alert.Edge) string {
	if e.Clients != "" {
		return e.Clients.List()[0].String()
	}
	if a.Client.Service == "world" && a.Client.Addr.IsValid() {
		return a.Client.Addr.String()
	}
	return a.Client.Service
}

// Peers resolves the name of an alert's client or server. port is 0 for the client. An address of this node resolves to
// an outside host: such an alert comes from another node, for whose workloads that address is external.
func Peers(view *identity.View, name string, port uint16) ([]identity.Peer, error) {
	services := directory.OfView(view)
	if s, err := identity.ParseService(name); err == nil && view.Remembered(s) != nil {
		// This is the stored name of the service that was reached, even if a Kubernetes Service has the same.
		var list []identity.Peer
		for _, w := range services.Workloads(s) {
			list = append(list, resolve.PodPeer(w))
		}
		return list, nil
	}

	list, err := resolve.Servers(services, name, port)
	for i := range list {
		if list[i].Kind == identity.Node && name != "node" {
			list[i].Kind = identity.World
		}
	}
	return list, err
}

// EdgesOf returns the connections of an alert, if it has any.
func EdgesOf(a *alert.Alert) []alert.Edge {
	aboutConnections := a.Kind == alert.DeniedBy || a.Kind == alert.NewEdge
	if a.Details == nil || !aboutConnections {
		return nil
	}
	return a.Details.Edges
}

// edgeOfAlert finds the learned edge that an alert names. For an external host it falls back to the aggregate edge.
func edgeOfAlert(known []flow.Edge, a *alert.Alert, e alert.Edge) *flow.Edge {
	var anyHost flow.End
	var aggregate *flow.Edge
	for i := range known {
		learned := &known[i]
		if learned.Protocol != e.Protocol || learned.Port != e.Port {
			continue
		}
		switch {
		case learned.Client == anyHost && a.Client.Service == "world" && learned.Server.String() == e.Server:
			aggregate = learned
		case learned.Client.String() != ClientOf(a, e):
			continue
		case sameServer(learned, e):
			return learned
		case learned.Server == anyHost:
			aggregate = learned
		}
	}
	return aggregate
}

// sameServer reports whether a learned edge has the server of an alert's edge. The learned edge may have got its DNS name
// after the alert.
func sameServer(learned *flow.Edge, e alert.Edge) bool {
	server := learned.Server.String()
	if server == e.Server || (e.Name != "" && server == e.Name) {
		return true
	}
	isServerAddr := func(s flow.Seen[netip.Addr]) bool { return s.What.String() == e.Server }
	return learned.Server.Kind == identity.World && slices.ContainsFunc(learned.Addrs.Items, isServerAddr)
}

// IsHeldName reports whether the server of an edge may be the DNS name of a held call: it is no service and no address.
func IsHeldName(e alert.Edge) bool {
	_, serviceErr := identity.ParseService(e.Server)
	_, addrErr := netip.ParseAddr(e.Server)
	return serviceErr != nil && addrErr != nil
}

// WithAddresses returns edges whose servers are services or addresses. That of a held call can be a DNS name, which gives
// an edge for each address that the client has called. Any other edge is returned as it is.
func WithAddresses(known []flow.Edge, a *alert.Alert, e alert.Edge) (out []alert.Edge) {
	if !IsHeldName(e) {
		return []alert.Edge{e}
	}

	learned := edgeOfAlert(known, a, e)
	if learned == nil || learned.Server.Kind != identity.World || learned.Server.Name != e.Server || len(learned.Addrs.Items) == 0 {
		return []alert.Edge{e}
	}
	e.Name = e.Server
	for _, addr := range learned.Addrs.Items {
		e.Server = addr.What.String()
		out = append(out, e)
	}
	return out
}
