package flow

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// nodePorts describes the ports that nodes forward to pods. The entry node of such a connection is the node that the
// client calls. Which peer the client and the server see depends on whether they run on that node. The observed edges
// therefore do not cover the same connection after a pod has moved.
type nodePorts struct {
	internal  map[servicePort]bool        // ports that a node can call at a cluster IP, wherever their pods run
	forwarded map[servicePort]bool        // ports whose clients may appear as the entry node
	backends  map[ports][]servicePort     // by node port
	external  map[identity.VIPKey]bool    // ports of load balancers and external addresses that forward in this way
	callers   map[identity.Service][]need // for each server, the pods that called its node port on another node
}

var otherPlacement = inferred("node-port", "a call to a node port has other ends when a pod moves to or from that node.")

// findNodePorts indexes the Services that nodes forward, and the calls to their node ports.
func (s *suggester) findNodePorts(edges []*Edge) {
	s.nodePorts = nodePorts{
		internal:  map[servicePort]bool{},
		forwarded: map[servicePort]bool{},
		backends:  map[ports][]servicePort{},
		external:  map[identity.VIPKey]bool{},
		callers:   map[identity.Service][]need{},
	}
	for i := range s.view.Services {
		for _, p := range s.view.Services[i].Ports {
			s.addServicePort(&s.view.Services[i], p)
		}
	}
	for _, e := range edges {
		if _, toNode := e.Server.NodeName(); !toNode || e.Client.Kind != identity.Pod {
			continue
		}
		for _, b := range s.backends[portOf(e)] {
			n := need{peer: e.Client, ports: []ports{b.ports}, reason: otherPlacement, edges: []*Edge{e}}
			s.callers[b.service] = append(s.callers[b.service], n)
		}
	}
}

func (s *suggester) addServicePort(ks *identity.KubeService, p identity.ServicePort) {
	protocol := p.Protocol
	if protocol == identity.AnyProtocol {
		protocol = identity.TCP
	}
	for _, a := range ks.Addrs {
		key := identity.VIPKey{Addr: a, Protocol: protocol, Port: p.Port}
		isExternal := len(ks.ClusterIPs) > 0 && !slices.Contains(ks.ClusterIPs, a)
		if p.NodePort == 0 && !isExternal {
			s.addClusterIP(ks, key)
			continue
		}
		s.external[key] = isExternal && !ks.LocalTraffic
		for _, b := range s.view.Backends(key) {
			backend := servicePort{b.Workload.Service, ports{protocol, b.Port}}
			s.forwarded[backend] = s.forwarded[backend] || !ks.LocalTraffic
			nodePort := ports{protocol, p.NodePort}
			if p.NodePort != 0 && !slices.Contains(s.backends[nodePort], backend) {
				s.backends[nodePort] = append(s.backends[nodePort], backend)
			}
		}
	}
}

func (s *suggester) addClusterIP(ks *identity.KubeService, key identity.VIPKey) {
	if ks.InternalLocal {
		return
	}
	for _, b := range s.view.Backends(key) {
		s.internal[servicePort{b.Workload.Service, ports{key.Protocol, b.Port}}] = true
	}
}

// mayBeForwarded reports whether the client of an edge is a node that forwards a port, or appears as one in another
// placement.
func (s *suggester) mayBeForwarded(e *Edge) bool {
	if !s.forwarded[servicePort{e.Server.Service, portOf(e)}] {
		return false
	}
	if e.Client.Kind == identity.Network {
		return e.Client != apiServer
	}
	if s.isOwnNodeCall(e) {
		return true
	}
	return e.Client.Kind == identity.Pod && slices.ContainsFunc(e.VIPs.Items, func(vip Seen[Dialled]) bool {
		return s.external[vip.What.Key] || s.isNodePort(vip.What.Key)
	})
}

// forwardedServices returns the services that call a port through a node. edges are the evidence of its question.
func (s *suggester) forwardedServices(port servicePort, edges []*Edge) (names []string) {
	for _, e := range edges {
		if e.Client.Kind == identity.Pod {
			names = append(names, e.Client.String())
		}
	}
	for _, n := range s.callers[port.service] {
		if slices.Contains(n.ports, port.ports) {
			names = append(names, n.peer.String())
		}
	}
	return ordered.Union(names)
}

// isOwnNodeCall reports whether the server's own node called it through a Service. Such a call needs a rule, because it
// will come from another node once the pod moves. The node's address in e.Addrs distinguishes it from a probe, because
// that is recorded only for masqueraded connections.
func (s *suggester) isOwnNodeCall(e *Edge) bool {
	if e.Client.Kind != identity.Node || len(e.Addrs.Items) == 0 || s.ObservedOnly {
		return false
	}
	port := servicePort{e.Server.Service, portOf(e)}
	if _, behindNodePort := s.forwarded[port]; behindNodePort {
		return true
	}
	fromAPIServer := func(o *Edge) bool { return o.Client == apiServer && portOf(o) == port.ports }
	return s.internal[port] && !slices.ContainsFunc(s.in[port.service], fromAPIServer) // its rule covers the call
}

// isNodePort reports whether a client dialled a node port, and not a Service port with the same number.
func (s *suggester) isNodePort(key identity.VIPKey) bool {
	return len(s.backends[ports{key.Protocol, key.Port}]) > 0 && !slices.Contains(s.view.PortsOf(key.Addr), key)
}

// addOtherPlacements adds the needs that keep a pod's calls to node ports working after the pods have moved. If the client
// calls its own node, its peer is the backend; if it calls another node, its peer is that node. The server sees the client
// as its peer only if the server runs on the called node.
func (s *suggester) addOtherPlacements(set needSet, svc identity.Service, dir policy.Direction) {
	if s.ObservedOnly {
		return
	}
	if dir == policy.Ingress {
		for _, n := range s.callers[svc] {
			set.addNeed(n)
		}
		return
	}
	for _, e := range s.out[svc] {
		for _, vip := range e.VIPs.Items {
			if key := vip.What.Key; s.isNodePort(key) {
				set.addNeed(need{
					peer:   anyNode,
					ports:  []ports{{key.Protocol, key.Port}},
					reason: otherPlacement,
					edges:  []*Edge{e},
				})
			}
		}
	}
}
