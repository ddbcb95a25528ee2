package identity

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/naming"
)

// FindHeirs returns a function that translates the service names of earlier versions, which named a service after
// its application label. The heirs of an old service s are the current services of the same workloads:
//
//   - If pod names a running pod, the heir is that pod's service.
//   - Otherwise, if a label order is configured, services are still named by labels, and s is its own heir.
//   - If pod names a pod that has ended, the heir is derived from the pod's name.
//   - If pod is empty, the heirs are all services whose application label has the name of s, or s itself if there are
//     none. If some of them declare port, only those are returned.
func FindHeirs(v *View, order []string) func(s Service, pod string, port uint16) []Service {
	pods := map[spaceName]Service{}
	byApplication := map[Service][]*Workload{} // one workload per service
	seen := map[Service]bool{}
	for _, w := range v.Workloads {
		pods[spaceName{w.Namespace, w.Name}] = w.Service
		if !seen[w.Service] {
			seen[w.Service] = true
			byApplication[w.Application()] = append(byApplication[w.Application()], w)
		}
	}
	return func(s Service, pod string, port uint16) []Service {
		current, running := pods[spaceName{s.Namespace, pod}]
		switch {
		case running && current.Name != "":
			return []Service{current}
		case len(order) > 0:
			return []Service{s}
		case pod != "":
			return []Service{v.heirOf(s, pod)}
		}
		var all, declaringPort []Service
		for _, w := range byApplication[s] {
			all = append(all, w.Service)
			if slices.ContainsFunc(w.Ports, func(p ContainerPort) bool { return p.Port == port }) {
				declaringPort = append(declaringPort, w.Service)
			}
		}
		switch {
		case len(declaringPort) > 0:
			return declaringPort
		case len(all) > 0:
			return all
		}
		return []Service{s}
	}
}

// heirOf derives the service of an ended pod from its name.
func (v *View) heirOf(s Service, pod string) Service {
	if owner := naming.WithoutGeneratedSuffix(pod); owner != pod {
		return serviceNamed(s.Namespace, owner)
	}
	if numbered := serviceNamed(s.Namespace, naming.BaseName(pod)); v.Remembered(numbered) != nil {
		return numbered
	}
	return s
}
