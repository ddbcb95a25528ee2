package resolve

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/simulate"
)

// NamedMembers is the most workloads that are named for each end of an edge when nodes share the edge with each other.
const NamedMembers = 4

// ClientsOf returns peers that represent the client of an edge.
func ClientsOf(view *identity.View, e *flow.Edge) []identity.Peer {
	return peersOf(view, e, e.Client, e.Clients)
}

// peersOf returns peers that represent one end of an edge.
func peersOf(view *identity.View, e *flow.Edge, end flow.End, seen flow.Earliest[flow.Member]) []identity.Peer {
	switch end.Kind {
	case identity.Pod:
		return memberPeers(view, end.Service, seen)
	case identity.Node:
		return addrPeers(identity.Peer{Kind: identity.Node, InContainer: e.InContainer}, view.NodeAddrs)
	case identity.Resolver:
		return addrPeers(identity.Peer{Kind: identity.Resolver}, view.KnownResolvers())
	case identity.Network:
		return networkPeers(view, end, e.Addrs)
	case identity.VIP:
		return addrPeers(identity.Peer{Kind: identity.VIP, Network: end.Name}, SortedVIPs(view, end.Name))
	}
	if end.Addr.IsValid() {
		// The address may belong to a pod whose node joined only after the edge was recorded.
		owner := flow.Naming{View: view}.Owner(end.Addr, e)
		if owner.Kind == identity.Pod {
			return []identity.Peer{owner}
		}
		return []identity.Peer{{Kind: identity.World, Addr: end.Addr}}
	}
	var out []identity.Peer
	for _, a := range e.Addrs.Items {
		out = append(out, identity.Peer{Kind: identity.World, Addr: a.What})
	}
	switch {
	case len(out) > 0:
		return out
	case end.Name != "":
		return []identity.Peer{{Kind: identity.World, Addr: directory.SomeHost}}
	}
	return []identity.Peer{{Kind: identity.World, Addr: directory.SomeWorld}} // an unowned address represents all outside hosts
}

// memberPeers returns the observed workloads of a service if all of them are known and still exist, else its current
// ones, else a stand-in.
func memberPeers(view *identity.View, service identity.Service, seen flow.Earliest[flow.Member]) []identity.Peer {
	var observed []identity.Peer
	for _, m := range seen.Items {
		if w := view.Find(m.What.Namespace, m.What.Name); w != nil && w.Service == service {
			observed = append(observed, PodPeer(w))
		}
	}
	allKnown := len(seen.Items) > 0 && len(seen.Items) <= NamedMembers && !seen.More
	if allKnown && len(observed) == len(seen.Items) {
		return observed
	}
	if current := servicePeers(view, service); len(current) > 0 {
		return distinctLabels(current)
	}
	if w := view.StandIn(service); w != nil {
		return []identity.Peer{{Kind: identity.Pod, Workload: w}}
	}
	return nil
}

// PodPeer returns a workload as a peer.
func PodPeer(w *identity.Workload) identity.Peer {
	p := identity.Peer{Kind: identity.Pod, Workload: w}
	if len(w.Addrs) > 0 {
		p.Addr = w.Addrs[0]
	}
	return p
}

func servicePeers(view *identity.View, s identity.Service) []identity.Peer {
	var out []identity.Peer
	for _, w := range view.In(s.Namespace) {
		if w.Service == s && w.IsRunning() {
			out = append(out, PodPeer(w))
		}
	}
	return out
}

// distinctLabels keeps one of the replicas that have the same labels.
func distinctLabels(peers []identity.Peer) (out []identity.Peer) {
	for _, p := range peers {
		if !slices.ContainsFunc(out, func(o identity.Peer) bool { return o.Workload.SameLabels(p.Workload) }) {
			out = append(out, p)
		}
	}
	return out
}

// ServersOf is [ClientsOf] for the server of an edge.
func ServersOf(view *identity.View, e *flow.Edge) []identity.Peer {
	if e.Server.Kind == identity.Resolver {
		if own := view.ResolversOf(firstWorkload(ClientsOf(view, e))); len(own) > 0 {
			return addrPeers(identity.Peer{Kind: identity.Resolver}, own)
		}
		if len(e.Addrs.Items) > 0 { // a DNS server keeps querying them after its container has lost its resolvers
			return []identity.Peer{view.Peer(e.Addrs.Items[0].What)}
		}
	}
	if e.Server.Kind == identity.Node && e.Port == identity.DNSPort {
		clients := ClientsOf(view, e)
		if p, runs := NodeResolver(view, firstWorkload(clients)); runs {
			return []identity.Peer{p}
		}
	}
	if node, ok := e.Server.NodeName(); ok && len(e.Addrs.Items) == 0 { // recorded by an older version
		if a := APIServerAt(view, node, e.Protocol, e.Port); a.IsValid() {
			return []identity.Peer{{Kind: identity.Network, Network: e.Server.Name, Addr: a}}
		}
	}
	return peersOf(view, e, e.Server, e.Servers)
}

// networkPeers returns the recorded addresses that still belong to a named network or another node, or else its first.
// Rules can distinguish the addresses of a node.
func networkPeers(view *identity.View, end flow.End, seen flow.Earliest[netip.Addr]) (out []identity.Peer) {
	prefixes := view.Network(end.Name)
	for _, a := range seen.Items {
		if slices.ContainsFunc(prefixes, func(p netip.Prefix) bool { return p.Contains(a.What) }) {
			out = append(out, identity.Peer{Kind: identity.Network, Network: end.Name, Addr: a.What})
		}
	}
	if len(out) == 0 && len(prefixes) > 0 {
		out = append(out, identity.Peer{Kind: identity.Network, Network: end.Name, Addr: prefixes[0].Addr()})
	}
	return out
}

// APIServerAt returns the address at which the Kubernetes API server listens on a port of a node, or the zero value.
func APIServerAt(view *identity.View, node string, protocol identity.Protocol, port uint16) netip.Addr {
	for _, e := range view.APIServer() {
		if e.Protocol == protocol && e.Port == port && slices.Contains(view.NodesAt(e.Addr), node) {
			return e.Addr
		}
	}
	return netip.Addr{}
}

// addrPeers returns a peer with the first address, since policy treats all of them alike.
func addrPeers(p identity.Peer, addrs []netip.Addr) []identity.Peer {
	if len(addrs) == 0 {
		return nil
	}
	p.Addr = addrs[0]
	return []identity.Peer{p}
}

// SortedVIPs returns the addresses of the Kubernetes Service with a name, sorted.
func SortedVIPs(view *identity.View, name string) []netip.Addr {
	var out []netip.Addr
	for a, n := range view.VIPNames {
		if n == name {
			out = append(out, a)
		}
	}
	slices.SortFunc(out, netip.Addr.Compare)
	return out
}

// isInternalName reports whether a name is that of a Service or container. An outside host with such a name among its
// own is reached through an alias, so its clients do not look it up.
func isInternalName(name string) bool {
	return policy.IsInternalName(name) || strings.Contains(name, ".svc.")
}

// SeenEdge converts a learned edge for package simulate.
func SeenEdge(view *identity.View, e *flow.Edge) simulate.Edge {
	out := simulate.Edge{
		Client: e.Client.String(), Server: e.Server.String(), Clients: ClientsOf(view, e), Servers: ServersOf(view, e),
		Protocol: e.Protocol, Port: e.Port, Count: e.Passed(), Denied: e.Denied(), First: e.First, Last: e.Last,
		Names: e.NameList(), Hosts: e.MergedNames(),
	}
	if len(out.Names) == 0 && e.Server.Kind == identity.World && e.Server.Name != "" { // declared, and never looked up
		out.Names = []string{e.Server.Name}
	} else if e.Server.Kind == identity.World && !slices.ContainsFunc(out.Names, isInternalName) {
		out.Lookup = e.Server.Name
	}
	if len(e.VIPs.Items) == 0 {
		separateReplicas(&out, e)
		return out
	}
	vip := e.VIPs.Items[0].What.Key
	client := firstWorkload(out.Clients)

	// A call to a resolver is evaluated as such, so that rules about the network "dns" apply. A resolver may share its
	// address with the published ports of a host, which lead to other servers.
	if view.IsLookupBy(client, vip) {
		out.Servers = []identity.Peer{view.Peer(vip.Addr)}
		out.Port = vip.Port
	} else {
		out.Through(view, netip.AddrPortFrom(vip.Addr, vip.Port))
		separateReplicas(&out, e)
	}
	return out
}

// separateReplicas gives a call between two replicas of a service two workloads, if only one represents both of its ends.
// No policy applies to the traffic of a workload with itself, so the call would seem to be allowed.
func separateReplicas(out *simulate.Edge, e *flow.Edge) {
	if len(out.Clients) != 1 || len(out.Servers) != 1 {
		return
	}
	client, server := out.Clients[0], out.Servers[0]
	if client.Workload == nil || server.Workload == nil || client.Workload.ID != server.Workload.ID {
		return
	}
	members := slices.Concat(e.Clients.Items, e.Servers.Items)
	if !slices.ContainsFunc(members, func(m flow.Seen[flow.Member]) bool { return m.What.Name != members[0].What.Name }) {
		return
	}

	// The peers keep their address, which a rule may name.
	one, other := *client.Workload, *server.Workload
	one.Addrs, other.Addrs, other.ID = nil, nil, "replica:"+other.ID
	client.Workload, server.Workload = &one, &other
	out.Clients, out.Servers = []identity.Peer{client}, []identity.Peer{server}
}
