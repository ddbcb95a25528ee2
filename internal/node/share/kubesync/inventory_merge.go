package kubesync

import (
	"maps"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/lastgood"
	"github.com/bulkhead-firewall/bulkhead/kube"
)

// inventory combines the manifests of all valid files. If two files define the same object, the one that sorts later
// wins.
type inventory struct {
	pods       map[string]identity.Workload // by namespace/name
	services   []identity.KubeService
	namespaces map[string]identity.Labels
	nodes      map[string]identity.NodeInfo
}

func parseInventory(order []string) func(string, []byte) (*kube.Inventory, error) {
	return func(name string, data []byte) (*kube.Inventory, error) {
		inv, err := kube.ParseManifests(name, data)
		if err == nil && len(order) > 0 {
			inv.Relabel(order)
		}
		return inv, err
	}
}

func mergeInventory(files lastgood.Files[*kube.Inventory]) inventory {
	out := inventory{
		pods:       map[string]identity.Workload{},
		namespaces: map[string]identity.Labels{},
		nodes:      map[string]identity.NodeInfo{},
	}
	services := map[string]identity.KubeService{}
	endpoints := map[string][]identity.Endpoint{}
	for _, path := range files.Paths() {
		inv := files.Good[path].Value
		for _, w := range inv.Workloads {
			out.pods[resolve.PodKey(w.Namespace, w.Name)] = w
		}
		for _, s := range inv.Services {
			services[s.Namespace+"/"+s.Name] = s
		}
		for key, list := range inv.Endpoints {
			for _, e := range list {
				if !slices.Contains(endpoints[key], e) {
					endpoints[key] = append(endpoints[key], e)
				}
			}
		}
		maps.Copy(out.nodes, inv.Nodes)
		for name, labels := range inv.Namespaces {
			// A file that only mentions the namespace knows no more than its name.
			if len(labels) > 1 || out.namespaces[name] == nil {
				out.namespaces[name] = labels
			}
		}
	}
	for _, key := range slices.Sorted(maps.Keys(services)) {
		s := services[key]
		if len(s.Selector) == 0 {
			s.Endpoints = endpoints[key]
		}
		out.services = append(out.services, s)
	}
	return out
}
