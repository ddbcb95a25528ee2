package identity

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/google/btree"
)

// Node ports and host ports exist on many addresses, so the view does not list them by address. A node port is an
// alias of a port of the Service's cluster IP, and a host port is indexed by its node.

// HostPort is a port of a node that leads to a port of one of its workloads.
type HostPort struct {
	Addr     netip.Addr // the node's address; zero or unspecified means all addresses
	Protocol Protocol
	Port     uint16 // port on the node
	Target   uint16 // port in the workload
	// Published is set for a port that a container engine publishes outside Kubernetes. The egress
	// rules of clients are then evaluated against the workload instead of the node, even for
	// clients on other nodes.
	Published bool
}

func (p HostPort) listensOn(a netip.Addr) bool {
	return !p.Addr.IsValid() || p.Addr.IsUnspecified() || Normal(p.Addr) == a
}

// nodePortTable holds the node ports and traffic policies of all Services. It is immutable.
type nodePortTable struct {
	byPort  map[VIPKey]nodePort // keyed with the unspecified address of each family
	targets map[VIPKey]bool     // the set of Service ports that have a node port

	internalLocal map[netip.Addr]bool // the cluster IPs with internalTrafficPolicy Local
}

type nodePort struct {
	target VIPKey
	local  bool // see KubeService.LocalTraffic
}

// onAnyNode replaces the address of a key with the unspecified one of its family.
func onAnyNode(key VIPKey) VIPKey {
	if key.Addr.Is4() {
		key.Addr = netip.IPv4Unspecified()
	} else {
		key.Addr = netip.IPv6Unspecified()
	}
	return key
}

func newNodePortTable(services []KubeService) nodePortTable {
	t := nodePortTable{byPort: map[VIPKey]nodePort{}, targets: map[VIPKey]bool{}, internalLocal: map[netip.Addr]bool{}}
	for i := range services {
		s := &services[i]
		for _, a := range s.clusterIPs() {
			if s.InternalLocal {
				t.internalLocal[a] = true
			}
		}
		for _, p := range s.Ports {
			if p.NodePort == 0 {
				continue
			}
			for _, a := range s.clusterIPs() {
				key := onAnyNode(VIPKey{a, p.protocol(), p.NodePort})
				target := VIPKey{a, p.protocol(), p.Port}
				if _, taken := t.byPort[key]; !taken {
					t.byPort[key] = nodePort{target, s.LocalTraffic}
					t.targets[target] = true
				}
			}
		}
	}
	return t
}

// clusterIPs returns the Service's cluster IPs. If the source does not list them separately, it returns all of the
// Service's addresses.
func (s *KubeService) clusterIPs() []netip.Addr {
	if len(s.ClusterIPs) == 0 {
		return s.Addrs
	}
	return s.ClusterIPs
}

// HasNodePort reports whether a port of a Service address is also reachable through a node port.
func (v *View) HasNodePort(key VIPKey) bool { return v.nodePorts.targets[key] }

// hostPort is an item in the tree of host ports. A published port is stored twice: under its node and under allNodes.
type hostPort struct {
	node string
	HostPort
	workload *Workload
}

// allNodes is the tree key for the published ports of all nodes. It cannot collide with a node name.
const allNodes = "\x00"

func newHostPortTree() *btree.BTreeG[hostPort] {
	return btree.NewG(degree, func(a, b hostPort) bool {
		order := cmp.Or(
			strings.Compare(a.node, b.node),
			cmp.Compare(a.Protocol, b.Protocol),
			cmp.Compare(a.Port, b.Port),
			strings.Compare(a.workload.ID, b.workload.ID),
			a.Addr.Compare(b.Addr),
		)
		return order < 0
	})
}

// updateHostPorts applies changed workloads to the tree of host ports.
func (v *View) updateHostPorts(changes []Change) {
	each := func(w *Workload, do func(hostPort) (hostPort, bool)) {
		if w == nil || w.HostNetwork {
			return
		}
		for _, p := range w.HostPorts {
			do(hostPort{v.NodeNameOf(w), p, w})
			if p.Published {
				do(hostPort{allNodes, p, w})
			}
		}
	}
	for _, c := range changes {
		each(c.Before, v.hostPorts.Delete)
		each(c.After, v.hostPorts.ReplaceOrInsert)
	}
}

// NodeNameOf returns the name of the node that w runs on. If w is nil, it returns the name of this
// node.
func (v *View) NodeNameOf(w *Workload) string {
	if w == nil || v.IsHere(w) {
		return v.Node
	}
	return w.Node
}

// eachHostPort visits the host ports of a node in order, starting at a protocol and port, until do returns false.
func (v *View) eachHostPort(node string, protocol Protocol, port uint16, do func(hostPort) bool) {
	if v.hostPorts.Len() > 0 {
		from := hostPort{node, HostPort{Protocol: protocol, Port: port}, &Workload{}}
		v.hostPorts.AscendGreaterOrEqual(from, func(x hostPort) bool { return x.node == node && do(x) })
	}
}

// hostPortBackends lists the workloads behind a host port of a node, and reports whether one of them published it.
func (v *View) hostPortBackends(node string, key VIPKey) (out []Backend, published bool) {
	v.eachHostPort(node, key.Protocol, key.Port, func(x hostPort) bool {
		if x.Protocol != key.Protocol || x.Port != key.Port {
			return false
		}
		w := x.workload
		// A remote container's addresses may be valid only on its own node, in which case they are not known here.
		hidden := x.Published && !w.Local
		if x.listensOn(key.Addr) && (hidden || w.hasFamily(key.Addr.Is4())) {
			out = append(out, Backend{w, x.Target})
			published = published || x.Published
		}
		return true
	})
	return slices.Compact(out), published
}

// hasFamily reports whether the workload has an IPv4 address or, if is4 is false, an IPv6 address.
func (w *Workload) hasFamily(is4 bool) bool {
	return slices.ContainsFunc(w.Addrs, func(a netip.Addr) bool { return a.Is4() == is4 })
}

// resolveNodePort resolves a node port or a host port.
func (v *View) resolveNodePort(client *Workload, key VIPKey) (d Destination, found bool) {
	nodes := v.NodesAt(key.Addr)
	if len(nodes) == 0 || !key.Addr.IsGlobalUnicast() {
		return d, false
	}
	d.Node = v.NodeNameOf(client)
	d.Remote = !contains(v.hosts[d.Node], key.Addr)
	if d.Remote {
		d.Node = nodes[0]
	}
	if backends, published := v.hostPortBackends(d.Node, key); len(backends) > 0 {
		d.Path = ViaHostPort
		d.Service = backends[0].Workload.Service.String()
		d.Backends = backends
		if d.Remote && published && contains(v.hosts[d.Node], key.Addr) {
			d.Remote = false // see HostPort.Published
		}
	} else if p, ok := v.nodePorts.byPort[onAnyNode(key)]; ok {
		d.Path = ViaNodePort
		d.Service = v.ServiceAt(p.target)
		d.Backends = v.serviceBackends(p.target)
		// kube-proxy exempts the node's own pods from externalTrafficPolicy Local, and also the node, which it masquerades.
		external := d.Remote || client == nil
		fromOwnNode := !external && client.HostNetwork
		d.Masquerades = !p.local || fromOwnNode
		if p.local && external {
			d.Backends = v.backendsOn(d.Node, d.Backends)
		}
	} else {
		return Destination{}, false
	}
	d.Peer = Peer{Kind: VIP, Addr: key.Addr, Network: d.Service}
	if d.Remote {
		d.Peer = v.unowned(key.Addr)
	}
	return d, true
}

// servicePortOf maps a node port to the corresponding cluster IP and port. It returns any other key unchanged.
func (v *View) servicePortOf(key VIPKey) VIPKey {
	if d, _ := v.resolveNodePort(nil, key); d.Path == ViaNodePort && !v.isServicePort(key) {
		return v.nodePorts.byPort[onAnyNode(key)].target
	}
	return key
}

// NodePortsAt lists the ports of a node's address that may be node ports or host ports, sorted.
func (v *View) NodePortsAt(a netip.Addr) (out []VIPKey) {
	nodes := v.NodesAt(a)
	if len(nodes) == 0 || !a.IsGlobalUnicast() {
		return nil
	}
	for key := range v.nodePorts.byPort {
		if key.Addr.Is4() == a.Is4() {
			out = append(out, VIPKey{a, key.Protocol, key.Port})
		}
	}
	for _, node := range nodes {
		v.eachHostPort(node, 0, 0, func(x hostPort) bool {
			out = append(out, VIPKey{a, x.Protocol, x.Port})
			return true
		})
	}
	return sortedVIPs(out)
}

// PortHosts returns the sorted node addresses at which a client's egress may be evaluated against backends: the
// addresses of the client's own node and of the nodes that publish ports.
func (v *View) PortHosts(client *Workload) []netip.Addr {
	if len(v.nodePorts.byPort) == 0 && v.hostPorts.Len() == 0 {
		return nil
	}
	out := slices.Clone(v.hosts[v.NodeNameOf(client)])
	seen := map[string]bool{}
	v.eachHostPort(allNodes, 0, 0, func(x hostPort) bool {
		if node := v.NodeNameOf(x.workload); !seen[node] {
			seen[node] = true
			out = append(out, v.hosts[node]...)
		}
		return true
	})
	return normalAddrs(out)
}

// HasPublishedPorts reports whether any workload has a published port.
func (v *View) HasPublishedPorts() (found bool) {
	v.eachHostPort(allNodes, 0, 0, func(hostPort) bool {
		found = true
		return false
	})
	return found
}
