// Package published finds the ports that a workload offers to clients outside the cluster, whether or not any came.
package published

import (
	"cmp"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// Ports returns the sorted ports of a workload behind its host ports, and behind the node ports and outside addresses of
// those services that select it. It omits ports that are published only on the loopback interface.
func Ports(w *identity.Workload, services []identity.KubeService) (out []identity.ContainerPort) {
	for _, p := range w.HostPorts {
		if !p.Addr.IsLoopback() {
			out = append(out, identity.ContainerPort{Protocol: p.Protocol, Port: p.Target})
		}
	}

	for i := range services {
		s := &services[i]
		if s.Namespace != w.Namespace || !s.Selects(w) {
			continue
		}
		hasAddress := len(s.Balancers) > 0 || len(s.ClusterIPs) > 0 && len(s.Addrs) > len(s.ClusterIPs)
		for _, p := range s.Ports {
			if target := Target(p, w); target.Port != 0 && (p.NodePort != 0 || hasAddress) {
				out = append(out, target)
			}
		}
	}

	slices.SortFunc(out, func(a, b identity.ContainerPort) int {
		return cmp.Or(cmp.Compare(a.Protocol, b.Protocol), cmp.Compare(a.Port, b.Port))
	})
	return slices.Compact(out)
}

// Target returns the port of a workload to which a port of a Service leads. It is 0 if the workload lacks the named port.
func Target(p identity.ServicePort, w *identity.Workload) identity.ContainerPort {
	target := identity.ContainerPort{Protocol: cmp.Or(p.Protocol, identity.TCP), Port: cmp.Or(p.Target, p.Port)}
	if p.TargetName != "" {
		target.Port = w.PortNamed(p.TargetName, target.Protocol)
	}
	return target
}
