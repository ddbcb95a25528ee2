package identity

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
)

// endpointID begins the ID of what stands for an address behind a Service: no workload that anybody knows.
const endpointID = "endpoint:"

// endpoints are the addresses behind a port of a Service without selector. Each is named by its address only,
// as what shares its node's network is.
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
	return &Workload{ID: endpointID + e.Addr.String(), Namespace: s.Namespace, Name: e.Addr.String(), Addrs: []netip.Addr{e.Addr}, HostNetwork: true}
}

// Known says whether the backend is a workload, and not just an address that somebody put there.
func (b Backend) Known() bool { return !strings.HasPrefix(b.Workload.ID, endpointID) }

// serve puts workloads behind the Services that select them, and takes away those that they select no
// longer. It lists the ports whose backends changed, sorted. Changes are sorted by ID.
func (t *serviceTable) serve(into *snapshot, changes []Change) (out []VIPKey) {
	touched := map[*service]bool{}
	by := listChanges{}
	for _, c := range changes {
		for _, half := range []Change{{Before: c.Before}, {After: c.After}} {
			for _, s := range t.selecting(half.workload()) {
				touched[s] = true
				by.note(listKey{s.Namespace, s.Name}, half)
			}
		}
	}
	by.revise(into.served)
	for s := range touched {
		for _, port := range t.ports(s) {
			if into.back(port.key, t.backends(into, s, port)) {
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
	x, _ := in.served.Get(workloadList{listKey: listKey{s.Namespace, s.Name}})
	selected := x.workloads()
	if len(t.byName[s.name()]) > 1 { // two Services of one name share the list
		selected = slices.DeleteFunc(slices.Clone(selected), func(w *Workload) bool { return !s.Selects(w) })
	}
	return port.backends(selected, port.key.Addr.Is4())
}

// back sets who is behind a port and says whether that is another than before.
func (p *snapshot) back(key VIPKey, backends []Backend) bool {
	old, _ := p.vips.Get(backing{key: key})
	if slices.Equal(old.backends, backends) {
		return false
	}
	if len(backends) == 0 {
		p.vips.Delete(old)
	} else {
		p.vips.ReplaceOrInsert(backing{key, backends})
	}
	missing(old.backends, backends, func(gone Backend) {
		for _, a := range gone.Workload.Addrs {
			// Workloads in a node's network namespace share its addresses.
			if a != key.Addr && !slices.ContainsFunc(backends, func(b Backend) bool { return slices.Contains(b.Workload.Addrs, a) }) {
				p.fronts.Delete(front{a, key})
			}
		}
	})
	missing(backends, old.backends, func(come Backend) {
		for _, a := range come.Workload.Addrs {
			if a.Is4() == key.Addr.Is4() {
				p.fronts.ReplaceOrInsert(front{a, key})
			}
		}
	})
	return true
}

// missing calls do with what is in a and not in b; both are sorted by workload ID.
func missing(a, b []Backend, do func(Backend)) {
	for _, x := range a {
		for len(b) > 0 && b[0].Workload.ID < x.Workload.ID {
			b = b[1:]
		}
		if len(b) == 0 || b[0] != x {
			do(x)
		}
	}
}

// Selects says whether a workload of the Service's namespace carries its labels. A Service without
// selector selects nobody: its endpoints are somebody else's to say.
func (s KubeService) Selects(w *Workload) bool {
	for k, val := range s.Selector {
		if have, ok := w.Labels[k]; !ok || have != val {
			return false
		}
	}
	return len(s.Selector) > 0 && w.Namespace == s.Namespace
}

func (p ServicePort) protocol() Protocol {
	return cmp.Or(p.Protocol, TCP) // the API's default
}

// backends of a port for a family. A workload that has no address of the Service address's family, or
// does not declare the port's name, is left out.
func (p ServicePort) backends(selected []*Workload, is4 bool) []Backend {
	var out []Backend
	for _, w := range selected {
		if !slices.ContainsFunc(w.Addrs, func(a netip.Addr) bool { return a.Is4() == is4 }) {
			continue
		}
		port := p.Target
		if p.TargetName != "" {
			port = w.PortNamed(p.TargetName, p.protocol())
			if port == 0 {
				continue
			}
		} else if port == 0 {
			port = p.Port
		}
		out = append(out, Backend{Workload: w, Port: port})
	}
	return out
}

// PortNamed gives the number of the container port of that name and protocol; 0: there is none.
func (w *Workload) PortNamed(name string, p Protocol) uint16 {
	for _, c := range w.Ports {
		if c.Name == name && (c.Protocol == p || c.Protocol == AnyProtocol && p == TCP) {
			return c.Port
		}
	}
	return 0
}
