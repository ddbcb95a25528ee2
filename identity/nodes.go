package identity

import (
	"maps"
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

// nodeTable holds the addresses of all nodes, including overlay addresses. It is immutable.
type nodeTable struct {
	addrs  map[string][]netip.Addr // by node; overlay addresses come last
	names  map[netip.Addr][]string // the nodes that have each address, sorted; nodes behind NAT can share one
	listed map[netip.Addr][]string // the nodes whose Node object lists each address, even if a workload owns it
}

// changedNodes adds to set the nodes whose addresses may be affected by the changes. A workload
// affects a node if it uses the node's network namespace, or if it acquires or releases an address
// that the Node object lists.
func (v *View) changedNodes(set *map[string]bool, changes []Change) {
	for _, c := range changes {
		for _, w := range []*Workload{c.Before, c.After} {
			if w != nil && w.HostNetwork && w.hasKnownNode() {
				mark(set, v.hostOf(w))
			}
			for _, a := range w.ownAddrs() {
				for _, name := range v.nodes.listed[a] {
					mark(set, name)
				}
			}
		}
	}
}

func (w *Workload) hasKnownNode() bool { return w.Node != "" || w.Local }

func (v *View) hostOf(w *Workload) string {
	if w.Local {
		return v.Node
	}
	return w.Node
}

// hostAddrs returns the addresses of the named nodes, omitting unknown nodes.
//
// The addresses of a host-network workload count as addresses of its node. If the workload comes from the Kubernetes API,
// they count only when no address of the node is known, because a Pod object keeps an address that its node has lost.
func (v *View) hostAddrs(names map[string]bool) map[string][]netip.Addr {
	hosts := map[string][]netip.Addr{}
	for name := range names {
		if n, known := v.Nodes[name]; known {
			hosts[name] = slices.DeleteFunc(slices.Clone(n.Addrs), func(a netip.Addr) bool { return v.Owner(a) != nil })
		}
	}
	if names[v.Node] {
		hosts[v.Node] = append(hosts[v.Node], v.NodeAddrs...)
	}
	inferred := map[string][]netip.Addr{}
	for _, w := range v.hostNetwork {
		name := v.hostOf(w)
		if !names[name] || !w.hasKnownNode() {
			continue
		}
		if w.Source != SourceKube || len(hosts[name]) == 0 {
			inferred[name] = append(inferred[name], w.Addrs...)
		}
	}
	for name, addrs := range inferred {
		hosts[name] = append(hosts[name], addrs...)
	}
	return hosts
}

// updateNodes updates the addresses of the named nodes. before holds the Node objects that the tables were built from.
// It returns the old and new addresses of the nodes that changed.
func (v *View) updateNodes(names map[string]bool, before map[string]NodeInfo) (changed []netip.Addr) {
	if len(names) == 0 {
		return nil
	}
	t := nodeTable{addrs: maps.Clone(v.nodes.addrs), names: maps.Clone(v.nodes.names), listed: maps.Clone(v.nodes.listed)}
	hosts := maps.Clone(v.hosts)
	current := v.hostAddrs(names)
	for name := range names {
		t.remove(name, slices.Concat(before[name].Addrs, before[name].Overlay))
		delete(hosts, name)
		if addrs, known := current[name]; known {
			hosts[name] = normalAddrs(addrs)
			t.add(v, name, hosts[name])
		}
		sameAddrs := slices.Equal(hosts[name], v.hosts[name]) && slices.Equal(t.addrs[name], v.nodes.addrs[name])
		if !sameAddrs || !maps.Equal(before[name].Labels, v.Nodes[name].Labels) {
			changed = append(changed, v.nodes.addrs[name]...)
			changed = append(changed, t.addrs[name]...)
		}
	}
	v.hosts = hosts
	v.nodes = t
	return changed
}

func (t nodeTable) remove(name string, listed []netip.Addr) {
	for _, a := range t.addrs[name] {
		removeFrom(t.names, a, name)
	}
	for _, a := range listed {
		removeFrom(t.listed, a, name)
	}
	delete(t.addrs, name)
}

// add inserts a node. It clips each list before it appends to it, because earlier views share the lists.
func (t nodeTable) add(v *View, name string, addrs []netip.Addr) {
	addrs = slices.Clip(addrs)
	for _, a := range v.Nodes[name].Addrs {
		t.listed[a] = append(slices.Clip(t.listed[a]), name)
	}
	for _, a := range v.Nodes[name].Overlay {
		t.listed[a] = append(slices.Clip(t.listed[a]), name)
		if v.Owner(a) == nil && !slices.Contains(addrs, a) {
			addrs = append(addrs, a)
		}
	}
	t.addrs[name] = addrs
	for _, a := range addrs {
		t.names[a] = append(slices.Clip(t.names[a]), name)
		slices.Sort(t.names[a])
	}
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
	return v.endpoints[Service{namespace, name}]
}

var apiServerService = Service{"default", "kubernetes"}

// APIServer returns the endpoints of the Service default/kubernetes.
func (v *View) APIServer() []Endpoint { return v.endpoints[apiServerService] }

// APIServerSources returns the sorted source addresses of connections from the API server: its
// endpoints, and all addresses of the nodes that host them.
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
	if node, ok := NodeName(name); ok {
		return hostPrefixes(v.nodes.addrs[node])
	}
	var out []netip.Prefix
	if name == APIServerName {
		for _, e := range v.APIServer() {
			out = append(out, Single(e.Addr))
		}
	}
	return out
}

// hostNamespace is the namespace by which OpenShift's policies select the nodes. It has no pods,
// and tenants cannot create it.
const hostNamespace = "openshift-host-network"

// HostNamespace returns the labels of the namespace by which OpenShift's policies select the nodes,
// or nil if the cluster has no such namespace.
func (v *View) HostNamespace() Labels { return v.hostNamespace }
