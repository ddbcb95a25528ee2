// Package resolve converts names and learned edges into peers that policies can be evaluated for.
package resolve

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/servicename"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/explain"
)

// All resolves an address, "node", "dns", "world", a named network, or the namespace/name of a workload,
// service or Kubernetes Service. It returns at least one peer or an error.
func All(view *identity.View, name string) ([]identity.Peer, error) {
	if a, err := netip.ParseAddr(name); err == nil {
		return []identity.Peer{view.Peer(a)}, nil
	}
	first := func(list []identity.Peer, ifEmpty string) ([]identity.Peer, error) {
		if len(list) == 0 {
			return nil, api.Errorf(api.NotFound, "%s: %s", name, ifEmpty)
		}
		return list[:1], nil
	}
	switch name {
	case "node":
		return first(addrPeers(identity.Peer{Kind: identity.Node}, view.NodeAddrs), "this node has no address")
	case "dns":
		resolvers := addrPeers(identity.Peer{Kind: identity.Resolver}, view.KnownResolvers())
		return first(resolvers, "no resolver is known; name it under resolvers in the configuration")
	case "world":
		return []identity.Peer{{Kind: identity.World, Addr: SomeWorld}}, nil
	}
	if p := view.Network(name); len(p) > 0 {
		return []identity.Peer{{Kind: identity.Network, Network: name, Addr: p[0].Addr()}}, nil
	}
	s, err := identity.ParseService(name)
	if err != nil {
		return nil, api.Errorf(api.BadRequest, "%v, node, dns, world, a named network or an address", err)
	}
	if w := view.Find(s.Namespace, s.Name); w != nil {
		return []identity.Peer{PodPeer(w)}, nil
	}
	if list := servicePeers(view, s); len(list) > 0 {
		return list, nil
	}
	if list := applicationPeers(view, name); len(list) > 0 {
		return list, nil
	}
	if vips := SortedVIPs(view, name); len(vips) > 0 {
		return []identity.Peer{{Kind: identity.VIP, Network: name, Addr: vips[0]}}, nil
	}
	return nil, api.Errorf(api.NotFound,
		"%s: no workload, service or Service of that name is known; list workloads with: bulkhead workloads", name)
}

// Servers is like [All] for the server of a request. If its name is both an application and a Kubernetes Service,
// it means the Service on the ports that the Service exposes, and the application's workloads on other ports.
func Servers(view *identity.View, name string, port uint16) ([]identity.Peer, error) {
	vips := SortedVIPs(view, name)
	exposed := len(vips) > 0 && slices.ContainsFunc(view.PortsOf(vips[0]), func(k identity.VIPKey) bool { return k.Port == port })
	if exposed && len(applicationPeers(view, name)) > 0 {
		return []identity.Peer{{Kind: identity.VIP, Network: name, Addr: vips[0]}}, nil
	}
	return All(view, name)
}

func applicationPeers(view *identity.View, name string) (out []identity.Peer) {
	for _, w := range servicename.Workloads(view, name) {
		out = append(out, PodPeer(w))
	}
	return out
}

// First resolves a name to one peer and adds a note if there are more.
func First(view *identity.View, name string, notes *[]string) (identity.Peer, error) {
	list, err := All(view, name)
	if err != nil {
		return identity.Peer{}, err
	}
	if len(list) > 1 {
		*notes = append(*notes, fmt.Sprintf("%s has %d workloads; showing %s", name, len(list), explain.NameOf(list[0])))
	}
	return list[0], nil
}

// EndName returns namespace/name for a workload, and the usual name of any other peer.
func EndName(p identity.Peer) string {
	if w := p.Workload; w != nil {
		return w.Namespace + "/" + w.Name
	}
	return p.String()
}

// PodKey returns the namespace/name key of a pod.
func PodKey(namespace, name string) string { return namespace + "/" + name }

// SortedServices returns the keys of a map, sorted by name.
func SortedServices[V any](m map[identity.Service]V) []identity.Service {
	return slices.SortedFunc(maps.Keys(m), CompareServices)
}

// CompareServices orders services by name.
func CompareServices(a, b identity.Service) int { return strings.Compare(a.String(), b.String()) }

// HostName returns the DNS name of an outside host in its canonical form. A rule for a name matches only outside
// addresses, so a name inside the cluster is an error.
func HostName(view *identity.View, name string) (string, error) {
	name = strings.ToLower(strings.TrimSuffix(name, "."))
	parts := strings.Split(name, ".")
	if len(parts) < 2 || strings.Trim(name, "0123456789.") == "" || strings.ContainsAny(name, ":/") {
		return "", api.Errorf(api.NotFound, "%s: want a service, world, an address, a CIDR or a DNS name; nothing was changed", name)
	}

	inCluster := identity.Service{Namespace: parts[1], Name: parts[0]}
	if (len(parts) > 2 && parts[2] == "svc") || (len(parts) == 2 && view.KubeService(inCluster) != nil) {
		return "", api.Errorf(api.NotFound, "%s is a name inside the cluster; did you mean %s?", name, inCluster)
	}
	return name, nil
}

// Host returns a stand-in for the outside host with a DNS name, and that name. It returns nil for any other name.
func Host(view *identity.View, name string) (peers []identity.Peer, names []string) {
	name, err := HostName(view, name)
	if err != nil || view.Remembered(identity.Service{Namespace: policy.DefaultNamespace, Name: name}) != nil {
		return nil, nil
	}
	return []identity.Peer{{Kind: identity.World, Addr: SomeWorld}}, []string{name}
}
