package state

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// A client's rules allow a Service port if they allow any of its backends, and its node drops the connections to the
// others. If the client's packets bypass the node, the backend drops them instead. It cannot tell by which address it was
// called, so it only drops a client that policy denies on every path.

// DeniedOnEveryPath reports whether a client's egress denies a pod's port at its own address, and through each Service,
// node port and host port that leads there.
func (s *State) DeniedOnEveryPath(client *identity.Workload, protocol identity.Protocol, backend netip.AddrPort) bool {
	server := s.View.Owner(backend.Addr())
	if server == nil {
		return false
	}
	allowed := func(key identity.VIPKey) bool {
		c := policy.Connection{
			Client: identity.Peer{Kind: identity.Pod, Workload: client}, Server: s.View.Peer(key.Addr), Protocol: protocol, Port: key.Port,
		}
		if to := c.Destination(s.View); to.Path != identity.Direct && !to.Remote {
			return s.Policies.Set.EvaluateTranslated(s.View, c, backend).Verdict == policy.Allow
		}
		return s.Policies.Set.EvaluateSide(s.View, c, policy.Egress).Verdict == policy.Allow
	}
	direct := identity.VIPKey{Addr: backend.Addr(), Protocol: protocol, Port: backend.Port()}
	return !allowed(direct) && !slices.ContainsFunc(s.pathsTo(server, direct), allowed)
}

// ServicePorts returns the Service ports of which an address is a backend, each with its target port there.
func ServicePorts(view *identity.View, addr netip.Addr) map[identity.VIPKey]uint16 {
	out := map[identity.VIPKey]uint16{}
	view.Fronts(identity.Single(addr), func(key identity.VIPKey) {
		for _, b := range view.Backends(key) {
			if slices.Contains(b.Workload.Addrs, addr) {
				out[key] = b.Port
			}
		}
	})
	return out
}

// pathsTo returns the ports of Services and nodes that lead to a port of a pod.
func (s *State) pathsTo(server *identity.Workload, target identity.VIPKey) (paths []identity.VIPKey) {
	var onNodes []uint16
	for key, port := range ServicePorts(s.View, target.Addr) {
		if key.Protocol == target.Protocol && port == target.Port {
			paths = append(paths, key)
			onNodes = append(onNodes, s.nodePortsOf(key)...)
		}
	}
	if len(onNodes)+len(server.HostPorts) == 0 {
		return paths
	}
	for node, addrs := range s.View.AddrsByNode() {
		ports := slices.Clip(onNodes)
		for _, p := range server.HostPorts {
			if node == s.View.NodeNameOf(server) && p.Protocol == target.Protocol && p.Target == target.Port {
				ports = append(ports, p.Port)
			}
		}
		for _, a := range addrs {
			for _, port := range ports {
				if a.Is4() == target.Addr.Is4() && a.IsGlobalUnicast() {
					paths = append(paths, identity.VIPKey{Addr: a, Protocol: target.Protocol, Port: port})
				}
			}
		}
	}
	return paths
}

// nodePortsOf returns the node ports that lead to the same backends as a Service port.
func (s *State) nodePortsOf(key identity.VIPKey) (ports []uint16) {
	name, _ := identity.ParseService(s.View.ServiceAt(key)) // after an error, there is no such Service
	if service := s.View.KubeService(name); service != nil && s.View.HasNodePort(key) {
		for _, p := range service.Ports {
			if p.Port == key.Port && p.NodePort != 0 {
				ports = append(ports, p.NodePort)
			}
		}
	}
	return ports
}

// DeniedBackendsOf returns the denied backends of the Services that a workload may call, if its node cannot drop the
// connections to them.
func (s *State) DeniedBackendsOf(client *identity.Workload) []policy.DeniedBackend {
	if client == nil || !client.BypassesNode {
		return nil
	}
	return s.SetOf(client.ID).EgressAdmitting(s.View, client, nil).DeniedBackends
}

// Unfiltered describes those of a client's denied backends that neither its node nor the backend keeps it from. Each
// text continues a sentence about the client.
func (s *State) Unfiltered(client *identity.Workload, denied []policy.DeniedBackend) (out []string) {
	if len(denied) == 0 || !client.BypassesNode || !s.Enforces(client) {
		return nil
	}
	type group struct{ service, reason string }
	var groups []group
	backends := map[group][]string{}
	for _, d := range denied {
		g := group{s.View.ServiceAt(d.Service), s.whyUnfiltered(client, d)}
		if g.service == "" || g.reason == "" {
			continue
		}
		if backends[g] == nil {
			groups = append(groups, g)
		}
		if !slices.Contains(backends[g], d.Backend.String()) {
			backends[g] = append(backends[g], d.Backend.String())
		}
	}
	for _, g := range groups {
		out = append(out, fmt.Sprintf("it can reach denied backends of Service %s (%s), unless its network translates Services at the socket: "+
			"its node does not see its packets, and %s; give the allowed backends a Service of their own",
			g.service, count.List(backends[g], 3), g.reason))
	}
	return out
}

// whyUnfiltered returns why a backend does not drop a client whose egress denies it, or "" if it does.
func (s *State) whyUnfiltered(client *identity.Workload, d policy.DeniedBackend) string {
	switch server := s.View.Owner(d.Backend.Addr()); {
	case server == nil:
		return "an external or host-network backend has no rules"
	case server.ID == client.ID:
		return "it is that backend itself"
	case !server.BypassesNode:
		return "the backend's node has another network, an older version or no daemon"
	case s.silentNodes[NodeOf(s.View, server)]:
		return "the daemon on the backend's node does not answer, and a backend drops such calls only while that daemon runs"
	case !s.DeniedOnEveryPath(client, d.Service.Protocol, d.Backend):
		return "the backend cannot tell such a call from an allowed one to its address, a node port or another Service"
	}
	return ""
}
