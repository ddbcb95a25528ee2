package identity

import (
	"net/netip"
	"slices"
)

// Path is the route by which a connection reaches its server.
type Path uint8

const (
	Direct         Path = iota // the address is the server's own
	ServiceAddress             // a cluster IP, external IP or load balancer address
	ViaNodePort                // the port that a Service has on every node
	ViaHostPort                // a port of a node that leads to one of its workloads
)

func (p Path) String() string {
	return [...]string{"direct", "Service address", "node port", "host port"}[p]
}

// Destination describes where a connection to an address, protocol and port ends, as seen from the
// client's node.
type Destination struct {
	// Peer is of kind [VIP] if the client's egress rules are evaluated against the backends.
	Peer
	Path Path
	// Service is the namespace/name of the Service, or of the service that has the host port. Empty if Path is Direct.
	Service  string
	Backends []Backend
	// Node is the name of the node that has the node port or host port.
	Node string
	// Remote is set for a port of another Kubernetes node. The client's node does not translate such a port, so egress
	// rules are evaluated against the other node instead of the backends.
	Remote bool
	// Masquerades is set if backends on other nodes see Node as the source of the connection.
	Masquerades bool
}

// Resolve returns the destination of a connection. One address can be a node, a Service, a resolver
// or a metadata server, depending on the port. server comes from [View.Peer] or [Index.Name]. A nil
// client means this node.
func (v *View) Resolve(client *Workload, server Peer, protocol Protocol, port uint16) Destination {
	server = v.PeerFor(client, server)
	key := VIPKey{Normal(server.Addr), protocol, port}
	isPod := server.Workload != nil && !server.Workload.HostNetwork
	if isPod || !key.Addr.IsValid() || v.Owner(key.Addr) != nil {
		return Destination{Peer: server}
	}
	_, ofService := v.VIPNames[key.Addr]
	if ofService && (len(v.NodesAt(key.Addr)) == 0 || v.isServicePort(key)) {
		return v.resolveService(client, key)
	}
	if d, found := v.resolveNodePort(client, key); found {
		return d
	}
	switch {
	case server.Kind != Node && server.Workload == nil && v.IsLookupBy(client, key):
		server = Peer{Kind: Resolver, Addr: key.Addr}
	case server.Kind == Resolver, server.Kind == VIP: // the role was not confirmed above, so classify the address again
		server = v.unownedFor(client, key.Addr)
	}
	return Destination{Peer: server}
}

// resolveService resolves a port of a Service address.
func (v *View) resolveService(client *Workload, key VIPKey) Destination {
	name := v.ServiceAt(key)
	d := Destination{
		Peer:     Peer{Kind: VIP, Addr: key.Addr, Network: name},
		Path:     ServiceAddress,
		Service:  name,
		Backends: v.serviceBackends(key),
	}
	if client != nil && v.nodePorts.internalLocal[key.Addr] {
		// Without a backend on its node the proxy drops the connection. Policy is then evaluated for all backends, so
		// that the attempt does not count as a denial.
		if own := v.backendsOn(v.NodeNameOf(client), d.Backends); len(own) > 0 {
			d.Backends = own
		}
	}
	return d
}

// backendsOn returns the backends that may run on a node. The node of an endpoint address is not known.
func (v *View) backendsOn(node string, backends []Backend) []Backend {
	elsewhere := func(b Backend) bool { return b.Known() && v.NodeNameOf(b.Workload) != node }
	return slices.DeleteFunc(slices.Clone(backends), elsewhere)
}

// IsMetadata reports whether an address belongs to the network "metadata".
func (v *View) IsMetadata(a netip.Addr) bool { return inPrefixes(v.Networks[MetadataNetwork], a) }

// ResolveClient identifies the client of a connection to a workload. Source addresses that the
// Service proxy substitutes count as the node. Resolver, metadata server and Service are roles that only a
// server can have, so a client with such an address is classified without them. server may be nil.
func (v *View) ResolveClient(server *Workload, client Peer) Peer {
	client = v.PeerFor(server, client)
	switch a := client.Addr; {
	case client.Workload != nil || !a.IsValid():
		return client
	case server != nil && v.isSubstitutedSource(server, a):
		return Peer{Kind: Node, Addr: a}
	case client.Kind == Resolver, client.Kind == VIP, client.Network == MetadataNetwork:
		return v.outside(a, MetadataNetwork)
	}
	return client
}

// isSubstitutedSource reports whether the Service proxy may use an address as the source of connections to a workload.
func (v *View) isSubstitutedSource(server *Workload, a netip.Addr) bool {
	return slices.Contains(v.ProxySources(server), a) || len(v.HairpinPorts(server, a)) > 0
}

// unowned classifies an address that no workload owns, regardless of the port and of the client.
func (v *View) unowned(addr netip.Addr) Peer { return v.unownedFor(nil, addr) }

// unownedFor is like unowned, with the resolvers of a client.
func (v *View) unownedFor(client *Workload, addr netip.Addr) Peer {
	service, ofService := v.VIPNames[addr]
	resolver := v.IsResolverOf(client, addr)
	switch node := v.NodeAt(addr); {
	case contains(v.NodeAddrs, addr):
		return Peer{Kind: Node, Addr: addr}
	case node != "":
		return Peer{Kind: Network, Addr: addr, Network: nodePrefix + node}
	case resolver && v.IsMetadata(addr):
		return Peer{Kind: Network, Addr: addr, Network: MetadataNetwork}
	case resolver:
		return Peer{Kind: Resolver, Addr: addr}
	case ofService:
		return Peer{Kind: VIP, Addr: addr, Network: service}
	}
	return v.outside(addr, "")
}

// outside classifies an address as the API server, a named network other than except, or the world.
func (v *View) outside(addr netip.Addr, except string) Peer {
	if slices.ContainsFunc(v.APIServer(), func(e Endpoint) bool { return e.Addr == addr }) {
		return Peer{Kind: Network, Addr: addr, Network: APIServerName}
	}
	for _, n := range v.nets { // longest prefix first
		if n.name != except && n.prefix.Contains(addr) {
			return Peer{Kind: Network, Addr: addr, Network: n.name}
		}
	}
	return Peer{Kind: World, Addr: addr}
}
