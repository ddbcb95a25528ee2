package kube

import (
	"cmp"
	"maps"
	"reflect"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// As returns a copy of the inventory in which namespaces, workloads and Services take their labels,
// ports and selectors from other. It also reports whether that changed anything. Pods are matched
// by name, or else by service, because their names change. [Inventory.Complete] must have been
// called on both inventories.
func (inv *Inventory) As(other *Inventory) (*Inventory, bool) {
	pods := map[string]*identity.Workload{}
	services := map[string]*identity.Workload{}
	for i := range other.Workloads {
		w := &other.Workloads[i]
		pods[w.Namespace+"/"+w.Name] = w
		services[w.Service.String()] = w
	}
	out := *inv
	out.Namespaces = maps.Clone(inv.Namespaces)
	out.Workloads = slices.Clone(inv.Workloads)
	out.Services = slices.Clone(inv.Services)
	differs := false
	for name, labels := range other.Namespaces {
		if now, known := inv.Namespaces[name]; known && !maps.Equal(now, labels) {
			out.Namespaces[name] = labels
			differs = true
		}
	}
	for i := range out.Workloads {
		w := &out.Workloads[i]
		was := cmp.Or(pods[w.Namespace+"/"+w.Name], services[w.Service.String()])
		if was != nil && !(maps.Equal(was.Labels, w.Labels) && was.ServiceAccount == w.ServiceAccount && slices.Equal(was.Ports, w.Ports)) {
			w.Labels = was.Labels
			w.ServiceAccount = was.ServiceAccount
			w.Ports = was.Ports
			differs = true
		}
		w.NamespaceLabels = out.Namespaces[w.Namespace]
	}
	for i := range out.Services {
		s := &out.Services[i]
		at := slices.IndexFunc(other.Services, func(o identity.KubeService) bool { return o.Namespace == s.Namespace && o.Name == s.Name })
		if at < 0 {
			continue
		}
		was := other.Services[at]
		was.Addrs = s.Addrs
		was.Endpoints = s.Endpoints
		if !reflect.DeepEqual(was, *s) {
			*s = was
			differs = true
		}
	}
	return &out, differs
}
