package identity

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"
)

// serviceTable indexes the Services of the latest view. Only the index uses it, to build the next view.
type serviceTable struct {
	byName  map[Service][]*service
	byLabel map[label][]*service // Services, indexed by one label of their selector
	// byAddr has the Services of each address. The first one gives the address its name, and the first that declares a port
	// owns that port.
	byAddr map[netip.Addr][]*service
}

// service is a Service in a serviceTable.
type service struct{ KubeService }

// servicePort is one port of one address of a Service.
type servicePort struct {
	key VIPKey
	ServicePort
}

// label is one selector term in one namespace.
type label struct{ space, key, value string }

func newServiceTable() *serviceTable {
	return &serviceTable{byName: map[Service][]*service{}, byLabel: map[label][]*service{}, byAddr: map[netip.Addr][]*service{}}
}

func (s *KubeService) name() Service { return Service{s.Namespace, s.Name} }

// compareNames orders Services by namespace and name.
func compareNames(a, b Service) int {
	return cmp.Or(strings.Compare(a.Namespace, b.Namespace), strings.Compare(a.Name, b.Name))
}

// findService returns the position of a Service in a list that is sorted by name.
func findService(sorted []KubeService, name Service) (int, bool) {
	return slices.BinarySearchFunc(sorted, name, func(s KubeService, name Service) int { return compareNames(s.name(), name) })
}

// label returns the term of the selector under which the Service is indexed.
func (s *service) label() label {
	k := slices.Min(slices.Collect(maps.Keys(s.Selector)))
	return label{s.Namespace, k, s.Selector[k]}
}

// add inserts a Service. Services that share an address are ordered by name if byName is set, and otherwise by
// insertion.
func (t *serviceTable) add(s *service, byName bool) {
	t.byName[s.name()] = append(t.byName[s.name()], s)
	if len(s.Selector) > 0 {
		t.byLabel[s.label()] = append(t.byLabel[s.label()], s)
	}
	for _, a := range s.Addrs {
		t.byAddr[a] = append(t.byAddr[a], s)
		if byName {
			slices.SortFunc(t.byAddr[a], func(a, b *service) int { return compareNames(a.name(), b.name()) })
		}
	}
}

func (t *serviceTable) remove(s *service) {
	removeFrom(t.byName, s.name(), s)
	if len(s.Selector) > 0 {
		removeFrom(t.byLabel, s.label(), s)
	}
	for _, a := range s.Addrs {
		removeFrom(t.byAddr, a, s)
	}
}

// removeFrom removes a value from a list in a map, without modifying the list.
func removeFrom[K, V comparable](m map[K][]V, key K, value V) {
	m[key] = slices.DeleteFunc(slices.Clone(m[key]), func(v V) bool { return v == value })
	if len(m[key]) == 0 {
		delete(m, key)
	}
}

// owner returns the Service that a port belongs to, or nil.
func (t *serviceTable) owner(key VIPKey) (*service, ServicePort) {
	for _, s := range t.byAddr[key.Addr] {
		for _, port := range s.Ports {
			if port.protocol() == key.Protocol && port.Port == key.Port {
				return s, port
			}
		}
	}
	return nil, ServicePort{}
}

// ports lists the ports that belong to a Service.
func (t *serviceTable) ports(s *service) (out []servicePort) {
	for _, a := range s.Addrs {
		for _, port := range s.Ports {
			key := VIPKey{Addr: a, Protocol: port.protocol(), Port: port.Port}
			if owner, first := t.owner(key); owner == s && first == port {
				out = append(out, servicePort{key, port})
			}
		}
	}
	return out
}

// selecting lists the Services that select a workload.
func (t *serviceTable) selecting(w *Workload) (out []*service) {
	if w == nil || len(w.Addrs) == 0 || len(t.byLabel) == 0 {
		return nil
	}
	for k, val := range w.Labels {
		for _, s := range t.byLabel[label{w.Namespace, k, val}] {
			if s.Selects(w) {
				out = append(out, s)
			}
		}
	}
	return out
}

func (t *serviceTable) isClusterIP(a netip.Addr) bool {
	return slices.ContainsFunc(t.byAddr[a], func(s *service) bool { return slices.Contains(s.ClusterIPs, a) })
}
