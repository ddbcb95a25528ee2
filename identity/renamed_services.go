package identity

import "slices"

// FindHeirs returns a function that maps a service that an earlier version named by a label to the current services of
// its workloads. With a pod, which may have ended, the result is that pod's service. Without one, it is every service
// whose workloads have the label's value; those that declare port are preferred unless it is 0. Names from the
// configured label order are unchanged.
func FindHeirs(v *View, order []string) func(s Service, pod string, port uint16) []Service {
	pods := map[spaceName]Service{}
	parts := map[Service][]*Workload{} // one of each service, by application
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
