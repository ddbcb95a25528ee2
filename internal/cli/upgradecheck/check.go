package upgradecheck

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// The causes of a finding.
const (
	causeResolver = "resolver of another workload"
	causeGateway  = "gateway that is not the node"
	causePodRange = "address in the podCIDR of a node"
)

// finding is a recorded connection that policy denies after the upgrade.
type finding struct {
	Client   string `json:"client"`
	Server   string `json:"server"`
	Protocol string `json:"protocol"`
	Port     uint16 `json:"port"`
	Node     string `json:"node"`
	Cause    string `json:"cause"`
	// Certain is false if the record lacks the address, if the resolvers of the workload are not known, or if podBlocks
	// may override the podCIDR.
	Certain bool `json:"certain"`
}

// node describes a node that runs a release before v0.5.0, with the resolvers and gateways that its workloads share.
type node struct {
	name      string
	rules     map[*identity.Workload]oldRules
	resolvers []netip.Addr // the resolvers of all its workloads
	addrs     []netip.Addr // the addresses that count as the node
	gateways  []netip.Addr // those of addrs that belong to other machines

	before, after *identity.View
}

// call is a recorded connection as seen from one of its ends, the subject. The other end had one of the addresses in
// peers; the record may not say which.
type call struct {
	subject  *identity.Workload
	dir      policy.Direction
	peers    []netip.Addr
	protocol string
	port     uint16
	names    []string // the DNS names under which the client knows the server
}

// check evaluates the recorded connections of a node with and without the shared permissions. It returns the findings, sorted.
func (n *node) check(r records) []finding {
	n.before = r.before.On(n.name, n.addrs)
	n.after = r.after.On(n.name, slices.DeleteFunc(slices.Clone(n.addrs), n.isGateway))
	certain := map[finding]bool{}
	for _, c := range slices.Concat(n.callsOfEdges(r.edges), n.callsOfFlows(r.flows)) {
		findings, isCertain := n.closed(r.set, c)
		for _, f := range findings {
			certain[f] = certain[f] || isCertain
		}
	}
	out := slices.SortedFunc(maps.Keys(certain), func(a, b finding) int {
		return cmp.Or(
			cmp.Compare(a.Client, b.Client),
			cmp.Compare(a.Server, b.Server),
			cmp.Compare(a.Protocol, b.Protocol),
			cmp.Compare(a.Port, b.Port),
		)
	})
	for i, f := range out {
		out[i].Certain = certain[f]
	}
	return out
}

func (n *node) isGateway(a netip.Addr) bool { return slices.Contains(n.gateways, a) }

// closed returns a finding for each peer with which a call is allowed before the upgrade and denied after it. certain is
// false if the call may have had a peer that stays allowed, or if the cause cannot be confirmed; see finding.Certain.
func (n *node) closed(set *policy.Set, c call) (out []finding, certain bool) {
	own := n.rules[c.subject]
	certain = true
	for _, a := range c.peers {
		if !c.allowed(set, n.before, ordered.Addrs(n.resolvers, own.resolvers), a) {
			continue
		}
		if c.allowed(set, n.after, own.resolvers, a) {
			certain = false
			continue
		}
		f := finding{Client: c.subject.Service.String(), Server: a.String(), Protocol: c.protocol, Port: c.port, Node: n.name}
		if c.dir == policy.Ingress {
			f.Client, f.Server = f.Server, f.Client
		}
		isQuery := c.dir == policy.Egress && c.port == identity.DNSPort
		switch {
		case n.before.InWorld(a) && !n.after.InWorld(a):
			f.Cause = causePodRange
			certain = false
		case !n.isGateway(a) || isQuery:
			f.Cause = causeResolver
			certain = certain && own.resolversKnown
		default:
			f.Cause = causeGateway
		}
		out = append(out, f)
	}
	return out, certain
}

// allowed evaluates the call with one peer, for a subject with the given resolvers.
func (c call) allowed(set *policy.Set, view *identity.View, resolvers []netip.Addr, peer netip.Addr) bool {
	protocol, _ := identity.ParseProtocol(c.protocol) // the name comes from a daemon, so it is valid
	subject := *c.subject
	subject.Resolvers = append([]netip.Addr{}, ordered.Addrs(resolvers)...)
	conn := policy.Connection{
		Client:   identity.Peer{Kind: identity.Pod, Workload: &subject},
		Server:   view.Peer(peer),
		Protocol: protocol,
		Port:     c.port,
		Names:    c.names,
	}
	if c.dir == policy.Ingress {
		conn.Client, conn.Server = conn.Server, conn.Client
	}
	return set.EvaluateSide(view, conn, c.dir).Verdict == policy.Allow
}

// callsOfFlows returns the recent connections of the node's workloads, which have exact addresses.
func (n *node) callsOfFlows(flows []api.Flow) (out []call) {
	for _, f := range flows {
		c := call{dir: policy.Egress, protocol: f.Protocol, port: f.Port}
		peer := f.ServerIP
		if f.Direction == policy.Ingress.String() {
			c.dir = policy.Ingress
			peer = f.ClientIP
		}
		a, err := netip.ParseAddr(peer)
		if err != nil || f.Node != n.name || f.Verdict != policy.Allow.String() {
			continue
		}
		c.peers = []netip.Addr{a}
		if f.Name != "" {
			c.names = []string{f.Name}
		}
		for w := range n.rules {
			if w.Namespace+"/"+w.Name == f.Workload {
				c.subject = w
				out = append(out, c)
			}
		}
	}
	return out
}

// callsOfEdges returns the learned connections of the services that run on the node.
func (n *node) callsOfEdges(edges []api.Edge) (out []call) {
	members := map[string][]*identity.Workload{}
	for w := range n.rules {
		members[w.Service.String()] = append(members[w.Service.String()], w)
	}
	for _, e := range edges {
		if e.Count == 0 {
			continue
		}
		for _, w := range members[e.Server] {
			out = append(out, call{subject: w, dir: policy.Ingress, peers: n.addrsOf(e.Client), protocol: e.Protocol, port: e.Port})
		}
		for _, w := range members[e.Client] {
			c := call{subject: w, dir: policy.Egress, peers: n.addrsOf(e.Server), protocol: e.Protocol, port: e.Port, names: e.Names}
			if vip, err := netip.ParseAddrPort(e.VIP); err == nil {
				c.peers = []netip.Addr{vip.Addr()}
				c.port = vip.Port()
			}
			out = append(out, c)
		}
	}
	return out
}

// addrsOf returns the address that is the end of an edge, or the shared addresses that the end can stand for.
func (n *node) addrsOf(end string) []netip.Addr {
	if a, err := netip.ParseAddr(end); err == nil {
		return []netip.Addr{a}
	}
	if end == identity.Node.String() {
		return n.addrs
	}
	var out []netip.Addr
	for _, a := range n.resolvers {
		p := n.before.Peer(a)
		isOutsideResolver := p.Kind == identity.World && end == identity.Resolver.String()
		if p.String() == end || isOutsideResolver {
			out = append(out, a)
		}
	}
	return out
}
