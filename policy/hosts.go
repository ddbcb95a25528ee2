package policy

import (
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// This file evaluates and compiles peers that are known hosts rather than pods: nodes, the API server,
// and the endpoints of Services without a selector.

// selectsNode reports whether a nodes peer selects the named node.
func (p *peer) selectsNode(v *identity.View, subject *identity.Workload, node string) bool {
	return (!p.remote || node != v.NodeNameOf(subject)) && p.nodes.matches(v.Nodes[node].Labels)
}

// selectsHosts reports whether a peer selects the whole namespace that represents the nodes in OpenShift. As in
// OVN-Kubernetes, such a peer matches connections from nodes.
func (p *peer) selectsHosts(v *identity.View, d Direction) bool {
	return d == Ingress && v.HostNamespace() != nil && p.wholeNamespaces() && p.spaces.matches(v.HostNamespace())
}

func (p *peer) wholeNamespaces() bool {
	return p.kind == PeerPods && p.spaces != nil && (p.pods == nil || p.pods.empty())
}

func (p *peer) matchNode(q *query) matchKind {
	selected := func(node string) bool { return p.selectsNode(q.view, q.subject, node) }
	return matchIf(slices.ContainsFunc(q.view.NodesAt(q.other.Addr), selected), byName)
}

func (b *builder) nodes(p *peer, r *rule) {
	if b.only.IsValid() && len(b.view.NodesAt(b.only)) == 0 {
		return
	}
	for node, addrs := range b.view.AddrsByNode() {
		if p.selectsNode(b.view, b.subject, node) {
			b.addresses(addrs, r)
		}
	}
}

// apiServerAddrs returns the addresses that an apiServer peer matches.
func apiServerAddrs(v *identity.View, d Direction) []netip.Addr {
	if d == Ingress {
		return v.APIServerSources()
	}
	var out []netip.Addr
	for _, e := range v.APIServer() {
		out = append(out, e.Addr)
	}
	return out
}

func matchAPIServer(q *query) matchKind {
	return matchIf(slices.Contains(apiServerAddrs(q.view, q.dir), q.other.Addr), byName)
}

// matchEndpoint reports whether the other end is an endpoint of a Service without a selector. Egress
// matches only the endpoint's port, because its host usually runs other servers, such as a kubelet.
func (p *peer) matchEndpoint(q *query) bool {
	return slices.ContainsFunc(q.view.Endpoints(p.service.Namespace, p.service.Name), func(e identity.Endpoint) bool {
		samePort := e.Protocol == q.protocol && e.Port == q.port
		return e.Addr == q.other.Addr && (q.dir == Ingress || samePort)
	})
}

func (b *builder) endpoints(s *ServiceRef, r *rule) {
	for _, e := range b.view.Endpoints(s.Namespace, s.Name) {
		if b.dir == Ingress {
			b.single(e.Addr, nil, r, byName)
			continue
		}
		toEndpoint := &query{dir: Egress, other: b.view.Peer(e.Addr), protocol: e.Protocol, port: e.Port}
		if r.matchPorts(toEndpoint) {
			b.add(identity.Single(e.Addr), ports{protocol: e.Protocol, low: e.Port, high: e.Port}, byName)
		}
	}
}
