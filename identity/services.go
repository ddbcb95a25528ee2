package identity

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
)

// endpointID is the ID prefix of the stand-in for an endpoint address.
const endpointID = "endpoint:"

// endpoints returns the backends of a port of a Service without a selector. Like host-network pods, they are identified
// by address only.
func (s KubeService) endpoints(port servicePort) []Backend {
	var out []Backend
	for _, e := range s.Endpoints {
		if e.PortName == port.Name && e.Protocol == port.key.Protocol && e.Addr.Is4() == port.key.Addr.Is4() {
			out = append(out, Backend{Workload: s.standIn(e), Port: e.Port})
		}
	}
	slices.SortFunc(out, func(a, b Backend) int { return compareID(a.Workload, b.Workload.ID) })
	return out
}

// standIn returns the workload that represents an endpoint.
func (s KubeService) standIn(e Endpoint) *Workload {
	return &Workload{
		ID:          endpointID + e.Addr.String(),
		Namespace:   s.Namespace,
		Name:        e.Addr.String(),
		Addrs:       []netip.Addr{e.Addr},
		HostNetwork: true,
	}
}

// Known reports whether the backend is a workload rather than an endpoint address.
func (b Backend) Known() bool { return !strings.HasPrefix(b.Workload.ID, endpointID) }

// updateBackends updates the backends of Services for changed workloads, which are sorted by ID. It
// returns the ports whose backends changed, sorted.
func (t *serviceTable) updateBackends(into *snapshot, changes []Change) (out []VIPKey) {
	touched := map[*service]bool{}
	byService := listChanges{}
	for _, c := range changes {
		for _, half := range []Change{{Before: c.Before}, {After: c.After}} {
			for _, s := range t.selecting(half.workload()) {
				touched[s] = true
				byService.note(listKey{s.Namespace, s.Name}, half)
			}
		}
	}
	byService.apply(into.served)
	for s := range touched {
		for _, port := range t.ports(s) {
			changed := into.setBackends(port.key, t.backends(into, s, port))
			if changed {
				out = append(out, port.key)
			}
		}
	}
	return sortedVIPs(out)
}

// backends lists the backends of a port of a Service.
func (t *serviceTable) backends(in *snapshot, s *service, port servicePort) []Backend {
	if len(s.Selector) == 0 {
		return s.endpoints(port)
	}
	x, _ := items(in.served).Get(workloadList{listKey: listKey{s.Namespace, s.Name}})
	selected := x.workloads()
	if len(t.byName[s.name()]) > 1 { // two Services with the same name share one list, so filter it
		selected = slices.DeleteFunc(slices.Clone(selected), func(w *Workload) bool { return !s.Selects(w) })
	}
	return port.backends(selected, port.key.Addr.Is4())
}

// setBackends sets the backends of a port and reports whether they changed.
func (p *snapshot) setBackends(key VIPKey, backends []Backend) bool {
	old, _ := items(p.vips).Get(portBackends{key: key})
	if slices.Equal(old.backends, backends) {
		return false
	}
	if len(backends) == 0 {
		items(p.vips).Delete(old)
	} else {
		items(p.vips).ReplaceOrInsert(portBackends{key, backends})
	}
	eachMissing(old.backends, backends, func(gone Backend) {
		for _, a := range gone.Workload.Addrs {
			// Keep the entry in fronts if the address is also that of the Service, or of a remaining backend. Backends share
			// an address if they are host-network workloads on one node.
			hasAddr := func(b Backend) bool { return slices.Contains(b.Workload.Addrs, a) }
			if a != key.Addr && !slices.ContainsFunc(backends, hasAddr) {
				items(p.fronts).Delete(front{a, key})
			}
		}
	})
	eachMissing(backends, old.backends, func(added Backend) {
		for _, a := range added.Workload.Addrs {
			if a.Is4() == key.Addr.Is4() {
				items(p.fronts).ReplaceOrInsert(front{a, key})
			}
		}
	})
	return true
}

// eachMissing calls do for each backend that is in a but not in b. Both are sorted by workload ID.
func eachMissing(a, b []Backend, do func(Backend)) {
	for _, x := range a {
		for len(b) > 0 && b[0].Workload.ID < x.Workload.ID {
			b = b[1:]
		}
		if len(b) == 0 || b[0] != x {
			do(x)
		}
	}
}

// Selects reports whether the Service's selector matches a workload. A Service without a selector matches none.
func (s KubeService) Selects(w *Workload) bool {
	return len(s.Selector) > 0 && w.Namespace == s.Namespace && w.Labels.hasAll(s.Selector)
}

func (p ServicePort) protocol() Protocol {
	return cmp.Or(p.Protocol, TCP) // the API's default
}

// backends returns the backends of a port in one address family. It omits workloads that have no address of that family
// or do not declare the named port.
func (p ServicePort) backends(selected []*Workload, is4 bool) []Backend {
	var out []Backend
	for _, w := range selected {
		if !w.hasFamily(is4) {
			continue
		}
		port := p.Target
		if p.TargetName != "" {
			port = w.PortNamed(p.TargetName, p.protocol())
			if port == 0 {
				continue
			}
		} else if port == 0 { // the target port defaults to the Service's port
			port = p.Port
		}
		out = append(out, Backend{Workload: w, Port: port})
	}
	return out
}

// PortNamed returns the number of a named container port, or 0.
func (w *Workload) PortNamed(name string, p Protocol) uint16 {
	for _, c := range w.Ports {
		byDefault := c.Protocol == AnyProtocol && p == TCP
		if c.Name == name && (c.Protocol == p || byDefault) {
			return c.Port
		}
	}
	return 0
}
