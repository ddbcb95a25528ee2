// Package resolve converts names and learned edges into peers that policies can be evaluated for.
package resolve

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/explain"
)

// All resolves an address, "node", "dns", "world", a named network, a Kubernetes Service, or any name of a service that
// the directory accepts. A service that does not run is represented by a stand-in. It returns at least one peer or an
// error.
func All(services *directory.Directory, name string) ([]identity.Peer, error) {
	view := services.View()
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
		return first(addrPeers(identity.Peer{Kind: identity.Node}, view.NodeAddrs), "this "+directory.WordsOf(view).Node()+" has no address")
	case "dns":
		resolvers := addrPeers(identity.Peer{Kind: identity.Resolver}, view.KnownResolvers())
		return first(resolvers, "no resolver is known; name it under resolvers in the configuration")
	case "world":
		return []identity.Peer{{Kind: identity.World, Addr: directory.SomeWorld}}, nil
	}
	if p := view.Network(name); len(p) > 0 {
		return []identity.Peer{{Kind: identity.Network, Network: name, Addr: p[0].Addr()}}, nil
	}
	if _, err := identity.ParseService(name); err != nil {
		if view.Remembered(identity.Service{Namespace: policy.DefaultNamespace, Name: name}) == nil {
			return nil, api.Errorf(api.BadRequest, "%v, node, dns, world, a named network or an address", err)
		}
		name = policy.DefaultNamespace + "/" + name // a container whose name looks like a DNS name
	}

	m, err := services.Find(name)
	if err != nil || m.Services[0].OnlyNamed {
		if front := frontPeers(view, name); front != nil {
			return front, nil
		}
	}
	if err != nil {
		return nil, Error(err)
	}
	var out []identity.Peer
	for _, w := range services.Members(m) {
		out = append(out, PodPeer(w))
	}
	return out, nil
}

// Servers is like [All] for the server of a request. The name of a Kubernetes Service means that Service, unless it is
// also that of a running service or a workload. If it is also that of an application or a stopped service, it means the
// Service on the ports that the Service exposes.
func Servers(services *directory.Directory, name string, port uint16) ([]identity.Peer, error) {
	view := services.View()
	front := frontPeers(view, name)
	if front == nil { // Find is costly for an address, because it looks for similar names
		return All(services, name)
	}
	m, err := services.Find(name)
	if err != nil || m.By == directory.ByWorkload || (m.By == directory.ByName && m.Services[0].Life == directory.Running) {
		return All(services, name)
	}

	exposed := slices.ContainsFunc(view.PortsOf(front[0].Addr), func(k identity.VIPKey) bool { return k.Port == port })
	if exposed || m.By == directory.ByFront {
		return front, nil
	}
	return All(services, name)
}

// frontPeers returns the Kubernetes Service with a name as the only peer, or nil.
func frontPeers(view *identity.View, name string) []identity.Peer {
	return addrPeers(identity.Peer{Kind: identity.VIP, Network: name}, SortedVIPs(view, name))
}

// Error converts an error of the directory for the API.
func Error(err error) *api.Error {
	if e := new(directory.Error); errors.As(err, &e) && e.Ambiguous {
		return api.Errorf(api.BadRequest, "%v", err)
	}
	return api.Errorf(api.NotFound, "%v", err)
}

// Notes returns what the user should know about the meaning of some names, which need not be those of services.
func Notes(services *directory.Directory, names ...string) (out []string) {
	for _, name := range slices.Compact(names) {
		if _, err := netip.ParsePrefix(name); err != nil && strings.Contains(name, "/") {
			m, _ := services.Find(name) // any other name has no notes
			out = append(out, m.Notes()...)
		}
	}
	return out
}

// First resolves a name to one peer and adds a note if there are more.
func First(services *directory.Directory, name string, notes *[]string) (identity.Peer, error) {
	list, err := All(services, name)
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
	return []identity.Peer{{Kind: identity.World, Addr: directory.SomeHost}}, []string{name}
}
