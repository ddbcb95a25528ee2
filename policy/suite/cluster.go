package suite

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Cluster holds the view of every node. As in the daemons, egress is evaluated on the client's node and ingress on the
// server's, because "node" and "world" differ between nodes. It is not safe for concurrent use.
type Cluster struct {
	view  *identity.View
	nodes map[string][]netip.Addr // the addresses of each node

	views    map[string]*identity.View // by node; built on first use
	nodeOf   map[netip.Addr]string
	pods     map[string]*identity.Workload             // by namespace/name
	bare     map[string]*identity.Workload             // by name, without the namespace
	services map[identity.Service][]*identity.Workload // with an address
	names    *directory.Directory
	vips     map[string][]netip.Addr // by namespace/name of the Service
}

// NewCluster returns the cluster of a view. The view's own node is used for external ends and for workloads without a
// node.
func NewCluster(view *identity.View) *Cluster {
	c := &Cluster{
		view:     view,
		nodes:    map[string][]netip.Addr{},
		views:    map[string]*identity.View{},
		nodeOf:   map[netip.Addr]string{},
		pods:     map[string]*identity.Workload{},
		bare:     map[string]*identity.Workload{},
		services: map[identity.Service][]*identity.Workload{},
		names:    directory.OfView(view),
		vips:     map[string][]netip.Addr{},
	}
	for name := range view.Nodes {
		c.nodes[name] = view.NodeOf(&identity.Workload{Node: name})
		for _, a := range c.nodes[name] {
			c.nodeOf[a] = name
		}
	}
	for _, w := range view.Workloads {
		name := w.Namespace + "/" + w.Name
		if c.pods[name] == nil || view.Find(w.Namespace, w.Name) == w {
			c.pods[name] = w
		}
		if c.bare[w.Name] == nil {
			c.bare[w.Name] = w
		}
		if len(w.Addrs) > 0 {
			c.services[w.Service] = append(c.services[w.Service], w)
		}
	}
	for a, name := range view.VIPNames {
		c.vips[name] = append(c.vips[name], a)
	}
	for _, addrs := range c.vips {
		slices.SortFunc(addrs, netip.Addr.Compare)
	}
	return c
}

// View returns the view that was passed to NewCluster.
func (c *Cluster) View() *identity.View { return c.view }

// on returns the view as a node sees it.
func (c *Cluster) on(node string) *identity.View {
	addrs := c.nodes[node]
	if len(addrs) == 0 || node == c.view.Node {
		return c.view
	}
	if v := c.views[node]; v != nil {
		return v
	}
	v := c.view.On(node, addrs)
	c.views[node] = v
	return v
}

// Member is one end of a connection: a workload, a node or an address.
type Member struct {
	Workload *identity.Workload // nil if the member is not a workload
	Node     string             // the workload's node, or the node itself; empty if unknown
	Addrs    []netip.Addr       // addresses that the member may use; never empty
	VIP      bool               // the member is a Service address
	Host     string             // the DNS name by which an outside host is called, if any
}

// String describes the member.
func (m Member) String() string {
	switch {
	case m.Workload != nil:
		return m.Workload.Namespace + "/" + m.Workload.Name
	case m.Host != "":
		return m.Host
	case len(m.Addrs) > 0:
		return m.Addrs[0].String()
	}
	return "?"
}

// peer returns the identity of the member's address a in view v.
func (m Member) peer(v *identity.View, a netip.Addr) identity.Peer {
	if m.Workload != nil {
		return identity.Peer{Kind: identity.Pod, Addr: a, Workload: m.Workload}
	}
	return v.Peer(a)
}

// called adds the member's DNS name to a connection of which it is the server.
func (m Member) called(c policy.Connection) policy.Connection {
	if m.Host != "" {
		c.Names, c.Lookup = []string{m.Host}, m.Host
	}
	return c
}

// Judge evaluates a connection between two members. from and to are their addresses (see [Family]).
func (c *Cluster) Judge(
	set *policy.Set, client, server Member, from, to netip.Addr, protocol identity.Protocol, port uint16,
) policy.Decision {
	clientView := c.on(client.Node)
	serverView := c.on(server.Node)
	if server.Workload == nil && server.Node == "" {
		serverView = clientView
	}
	if client.Workload == nil && client.Node == "" {
		clientView = serverView
	}
	return c.evaluate(set, clientView, serverView, func(v *identity.View) policy.Connection {
		return server.called(policy.Connection{Client: client.peer(v, from), Server: server.peer(v, to), Protocol: protocol, Port: port})
	})
}

// Family returns an address of the client and one of the server that have the same family,
// preferring IPv4.
func Family(client, server Member) (from, to netip.Addr, ok bool) {
	for _, v4 := range []bool{true, false} {
		for _, a := range client.Addrs {
			for _, b := range server.Addrs {
				if a.Is4() == v4 && b.Is4() == v4 {
					return a, b, true
				}
			}
		}
	}
	return from, to, false
}

// Nodes lists the names of all nodes, sorted.
func (c *Cluster) Nodes() []string { return slices.Sorted(maps.Keys(c.nodes)) }

// Evaluate is like [policy.Set.Evaluate], but evaluates each end in the view of its node.
func (c *Cluster) Evaluate(set *policy.Set, q policy.Connection) policy.Decision {
	clientView := c.on(c.nodeOfPeer(q.Client))
	serverView := c.on(c.nodeOfPeer(q.Server))
	return c.evaluate(set, clientView, serverView, func(*identity.View) policy.Connection { return q })
}

// EvaluateBackends is like [policy.Set.EvaluateBackends], but evaluates the client and each backend
// in the view of its node.
func (c *Cluster) EvaluateBackends(set *policy.Set, q policy.Connection) []policy.BackendDecision {
	return set.EvaluateBackends(c.on(c.nodeOfPeer(q.Client)), q, c.on)
}

// evaluate evaluates each end in the view of its node. q returns the connection as seen in a view.
func (c *Cluster) evaluate(
	set *policy.Set, clientView, serverView *identity.View, q func(*identity.View) policy.Connection,
) policy.Decision {
	ingress, known := set.BehindService(clientView, q(clientView), c.on)
	if !known {
		ingress = set.EvaluateSide(serverView, q(serverView), policy.Ingress)
	}
	d := policy.Decision{Egress: set.EvaluateSide(clientView, q(clientView), policy.Egress), Ingress: ingress}
	d.Verdict = min(d.Egress.Verdict, d.Ingress.Verdict)
	return d
}

func (c *Cluster) nodeOfPeer(p identity.Peer) string {
	if p.Workload != nil {
		return p.Workload.Node
	}
	return c.nodeOf[p.Addr]
}

// Pod returns the workload "namespace/name", or false if it is unknown or has no address.
func (c *Cluster) Pod(name string) (Member, bool) {
	w := c.pods[name]
	if w == nil || len(w.Addrs) == 0 {
		return Member{}, false
	}
	return Member{Workload: w, Node: w.Node, Addrs: w.Addrs}, true
}

// Peer returns the identity of the member's first address in the view of its own node.
func (c *Cluster) Peer(m Member) identity.Peer { return m.peer(c.on(m.Node), m.Addrs[0]) }
