package identity

import "slices"

// FindHeirs returns a function that maps a label-based service name from an earlier version to the current services of
// the same workloads. If pod is given, the function returns that pod's service, even if the pod has ended. Otherwise it
// returns every service whose workloads have the old name as their application label, preferring those that declare
// port unless port is 0. Names that come from a configured label order are unchanged.
func FindHeirs(v *View, order []string) func(s Service, pod string, port uint16) []Service {
	pods := map[spaceName]Service{}
	parts := map[Service][]*Workload{} // one workload per service, by application
	seen := map[Service]bool{}
	for _, w := range v.Workloads {
		pods[spaceName{w.Namespace, w.Name}] = w.Service
		if !seen[w.Service] {
			seen[w.Service] = true
			parts[w.Application()] = append(parts[w.Application()], w)
		}
	}
	return func(s Service, pod string, port uint16) []Service {
		now, runs := pods[spaceName{s.Namespace, pod}]
		switch {
		case runs && now.Name != "":
			return []Service{now}
		case len(order) > 0:
			return []Service{s}
		case pod != "":
			return []Service{v.heirOf(s, pod)}
		}
		var all, called []Service
		for _, w := range parts[s] {
			all = append(all, w.Service)
			if slices.ContainsFunc(w.Ports, func(p ContainerPort) bool { return p.Port == port }) {
				called = append(called, w.Service)
			}
		}
		switch {
		case len(called) > 0:
			return called
		case len(all) > 0:
			return all
		}
		return []Service{s}
	}
}

// heirOf derives the service of an ended pod from its name.
func (v *View) heirOf(s Service, pod string) Service {
	if owner := generated(pod); owner != pod {
		return serviceNamed(s.Namespace, owner)
	}
	if numbered := serviceNamed(s.Namespace, series(pod)); v.Remembered(numbered) != nil {
		return numbered
	}
	return s
}
