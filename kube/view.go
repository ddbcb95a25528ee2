package kube

import (
	"fmt"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// View completes the inventory and returns its identities, without a running cluster. It uses the defaults of
// Kubernetes: a node may reach its own pods, and DNS needs a policy like other traffic.
//
// It returns the errors of [Inventory.Complete], or an error if the workloads, addresses or Services exceed the limits
// for one cluster.
func (inv *Inventory) View() (*identity.View, error) {
	if err := inv.Complete(); err != nil {
		return nil, err
	}
	ix := identity.NewIndex("")
	ix.SetBuiltIns(true, false)
	ix.SetNamespaceLabels(inv.Namespaces)
	ix.SetNodes(inv.Nodes)
	ix.SetServices(inv.Services)
	for i := range inv.Services {
		if s := &inv.Services[i]; s.IsClusterDNS() {
			ix.SetResolvers(s.Addrs)
		}
	}
	for _, w := range inv.Workloads {
		ix.Upsert(w)
	}
	if n := ix.Refused(); n > 0 {
		return nil, fmt.Errorf("inventory: %d workloads, addresses or Services exceed the limits for one cluster", n)
	}
	return ix.View(), nil
}
