package identity

import (
	"net/netip"
	"slices"
)

// Node ports and host ports exist on many addresses, so the view does not list them by address. A node port is an
// alias of a port of the Service's cluster IP, and a host port is indexed by its node.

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

// NodeNameOf returns the name of the node that w runs on. If w is nil, it returns the name of this
// node.
func (v *View) NodeNameOf(w *Workload) string {
	if w == nil || v.IsHere(w) {
		return v.Node
	}
	return w.Node
}

// hasFamily reports whether the workload has an IPv4 address or, if is4 is false, an IPv6 address.
func (w *Workload) hasFamily(is4 bool) bool {
	return slices.ContainsFunc(w.Addrs, func(a netip.Addr) bool { return a.Is4() == is4 })
}

// resolveNodePort resolves a node port or a host port. A nil client means this node.
func (v *View) resolveNodePort(client *Workload, key VIPKey) (d Destination, found bool) {
	nodes := v.NodesAt(key.Addr)
	if len(nodes) == 0 || !key.Addr.IsGlobalUnicast() {
		return d, false
	}
	d.Node = v.NodeNameOf(client) // several nodes can have the address, and the client's own is preferred
	d.Remote = !contains(v.hosts[d.Node], key.Addr)
	if d.Remote {
		d.Node = nodes[0]
	}
	if backends, published := v.hostPortBackends(d.Node, key); len(backends) > 0 {
		d.Path = ViaHostPort
		d.Service = backends[0].Workload.Service.String()
		d.Backends = backends
		if d.Remote && published && contains(v.hosts[d.Node], key.Addr) {
			d.Remote = false // egress to a published port is evaluated against its workload, even from another node
		}
	} else if p, ok := v.nodePorts.byPort[onAnyNode(key)]; ok {
		d.Path = ViaNodePort
		d.Service = v.ServiceAt(p.target)
		d.Backends, d.Masquerades = v.nodePortBackends(client, p, d.Node, d.Remote)
	} else {
		return Destination{}, false
	}
	d.Peer = Peer{Kind: VIP, Addr: key.Addr, Network: d.Service}
	if d.Remote {
		d.Peer = v.unowned(key.Addr)
	}
	return d, true
}

// nodePortBackends returns the backends that a client reaches through a node port of the given node, and whether the node
// masquerades the connection. remote is set if that node is not the client's own.
func (v *View) nodePortBackends(client *Workload, p nodePort, node string, remote bool) (backends []Backend, masquerades bool) {
	backends = v.serviceBackends(p.target)
	if !p.local {
		return backends, true
	}
	// With externalTrafficPolicy Local, external clients reach only the backends on that node.
	if remote || client == nil {
		return v.backendsOn(node, backends), false
	}
	// kube-proxy exempts the node's own workloads from that policy. It masquerades those in the host network.
	return backends, client.HostNetwork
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
	if len(v.nodePorts.byPort) == 0 && items(v.hostPorts).Len() == 0 {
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
