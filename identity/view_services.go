package identity

import (
	"net/netip"
	"slices"
)

// Backend is one workload behind a virtual address, with its own port.
type Backend struct {
	Workload *Workload
	Port     uint16
}

// VIPKey is a virtual address with protocol and port.
type VIPKey struct {
	Addr     netip.Addr
	Protocol Protocol
	Port     uint16
}

func compareVIPs(a, b VIPKey) int {
	if c := a.Addr.Compare(b.Addr); c != 0 {
		return c
	}
	if a.Protocol != b.Protocol {
		return int(a.Protocol) - int(b.Protocol)
	}
	return int(a.Port) - int(b.Port)
}

// Backends returns the workloads behind a port of a Service address, or behind a node port or host
// port of any node. It omits workloads without an address in the family of key. See also
// [View.Resolve].
func (v *View) Backends(key VIPKey) []Backend {
	key.Addr = Normal(key.Addr)
	onNode, found := v.resolveNodePort(nil, key) // as this node would resolve it
	if found && onNode.Path == ViaHostPort && !v.isServicePort(key) {
		return onNode.Backends
	}
	return v.serviceBackends(v.servicePortOf(key))
}

func (v *View) serviceBackends(key VIPKey) []Backend {
	x, _ := items(v.vips).Get(portBackends{key: key})
	return x.backends
}

func (v *View) isServicePort(key VIPKey) bool { return slices.Contains(v.PortsOf(key.Addr), key) }

// VIPKeys lists every port of every virtual address, sorted.
func (v *View) VIPKeys() []VIPKey { return v.keys }

// PortsOf lists the ports of a virtual address, sorted.
func (v *View) PortsOf(a netip.Addr) []VIPKey {
	from, to := portRange(v.keys, a)
	return v.keys[from:to]
}

// portRange returns the range of a sorted list that holds, or would hold, the ports of an address.
func portRange(keys []VIPKey, a netip.Addr) (from, to int) {
	from, _ = slices.BinarySearchFunc(keys, a, func(k VIPKey, a netip.Addr) int { return k.Addr.Compare(a) })
	to = from
	for to < len(keys) && keys[to].Addr == a {
		to++
	}
	return from, to
}

// ServiceAt returns the namespace/name of the Service that has a port. Services can share an external address, each with
// its own ports. For a port that none has, it returns the first Service with the address, or "".
func (v *View) ServiceAt(key VIPKey) string {
	if name, shared := v.portServices[key]; shared {
		return name.String()
	}
	return v.VIPNames[key.Addr]
}

// KubeService returns the Service with the given name, or nil.
func (v *View) KubeService(name Service) *KubeService {
	i, found := findService(v.Services, name)
	if !v.servicesSorted { // the binary search is not reliable
		i = slices.IndexFunc(v.Services, func(s KubeService) bool { return s.name() == name })
		found = i >= 0
	}
	if !found {
		return nil
	}
	return &v.Services[i]
}

// Fronts calls do for each Service port whose own address or whose backend's address lies in p. It
// may call do more than once for a port.
func (v *View) Fronts(p netip.Prefix, do func(VIPKey)) { eachFront(v.fronts, p, do) }

// Behind lists the running workloads that a Service selects, sorted by ID. It is nil if the Service is unknown or has
// no selector.
func (v *View) Behind(namespace, service string) []*Workload {
	x, _ := items(v.served).Get(workloadList{listKey: listKey{namespace, service}})
	return x.workloads()
}

// IsBehind reports whether a Service selects a workload.
func (v *View) IsBehind(namespace, service string, w *Workload) bool {
	return byID(v.Behind(namespace, service), w.ID) == w
}
