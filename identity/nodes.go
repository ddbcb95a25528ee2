package identity

import (
	"net/netip"
	"slices"
	"strings"
)

// Other nodes and the API server are peers of kind [Network] with reserved names. A new
// [PeerKind] would make their edges unreadable to older daemons in the same cluster.
const (
	// APIServerName is the peer name of the Kubernetes API server.
	APIServerName = "kube-apiserver"
	nodePrefix    = "node:"
)

// NodeName returns the node that a peer name such as "node:worker-1" refers to.
func NodeName(peer string) (name string, ok bool) { return strings.CutPrefix(peer, nodePrefix) }

// nodeTable holds all addresses of all nodes, including overlay addresses. It is immutable.
type nodeTable struct {
	addrs    map[string][]netip.Addr // by node; overlay addresses come last
	names    map[netip.Addr][]string // sorted; nodes behind NAT can share an address
	overlays map[netip.Addr]bool     // includes those that a workload owns
}

func newNodeTable(v *View) nodeTable {
	t := nodeTable{map[string][]netip.Addr{}, map[netip.Addr][]string{}, map[netip.Addr]bool{}}
	for name, addrs := range v.hosts {
		addrs = slices.Clip(addrs)
		for _, a := range v.Nodes[name].Overlay {
			t.overlays[a] = true
			if v.Owner(a) == nil && !slices.Contains(addrs, a) {
				addrs = append(addrs, a)
			}
		}
		t.addrs[name] = addrs
		for _, a := range addrs {
			t.names[a] = append(t.names[a], name)
		}
	}
	for _, names := range t.names {
		slices.Sort(names)
	}
	return t
}

// affectedBy reports whether a workload may have acquired or released an overlay address.
func (t nodeTable) affectedBy(c Change) bool {
	overlay := func(a netip.Addr) bool { return t.overlays[a] }
	return slices.ContainsFunc(c.Before.own(), overlay) || slices.ContainsFunc(c.After.own(), overlay)
}

// NodesAt returns the sorted names of the nodes that have an address.
func (v *View) NodesAt(a netip.Addr) []string { return v.nodes.names[a] }

// NodeAt returns the first of [View.NodesAt], or "" if no node has the address.
func (v *View) NodeAt(a netip.Addr) string {
	if names := v.NodesAt(a); len(names) > 0 {
		return names[0]
	}
	return ""
}

// AddrsByNode returns the addresses of every known node, including overlay addresses.
// The caller must not modify the result.
func (v *View) AddrsByNode() map[string][]netip.Addr { return v.nodes.addrs }

// Endpoints returns the endpoints of a Service that has no selector.
func (v *View) Endpoints(namespace, name string) []Endpoint {
	for _, i := range v.plan.byName[listKey{namespace, name}] {
		if s := &v.plan.services[i]; len(s.Selector) == 0 {
			return s.Endpoints
		}
	}
	return nil
}

// APIServer returns the endpoints of the Service default/kubernetes.
func (v *View) APIServer() []Endpoint { return v.Endpoints("default", "kubernetes") }

// APIServerSources returns the sorted addresses that the API server connects from: its endpoints,
// and all addresses of the nodes that host them.
func (v *View) APIServerSources() []netip.Addr {
	var out []netip.Addr
	for _, e := range v.APIServer() {
		out = append(out, e.Addr)
		for _, node := range v.NodesAt(e.Addr) {
			out = append(out, v.nodes.addrs[node]...)
		}
	}
	return normalAddrs(out)
}

// Network returns the addresses of a peer of kind [Network]: a configured network, a node or the API server.
func (v *View) Network(name string) []netip.Prefix {
	if prefixes, ok := v.Networks[name]; ok {
		return prefixes
	}
	var out []netip.Prefix
	if node, ok := NodeName(name); ok {
		for _, a := range v.nodes.addrs[node] {
			out = append(out, Single(a))
		}
	} else if name == APIServerName {
		for _, e := range v.APIServer() {
			out = append(out, Single(e.Addr))
		}
	}
	return out
}

// hostName returns the peer name of a node's or the API server's address, or "".
func (v *View) hostName(a netip.Addr) string {
	if node := v.NodeAt(a); node != "" {
		return nodePrefix + node
	}
	if slices.ContainsFunc(v.APIServer(), func(e Endpoint) bool { return e.Addr == a }) {
		return APIServerName
	}
	return ""
}
