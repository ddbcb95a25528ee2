package observe

import (
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
)

// lookups returns the names and aliases under which a workload, which may be nil, knows an address.
func lookups(w dataplane.Workload, a netip.Addr) [][]string {
	if w == nil {
		return nil
	}
	return w.DNSNames().Lookups(a)
}

// localWorkloads holds the workloads of this node, by namespace/name.
type localWorkloads map[string]dataplane.Workload

func (ob *Observer) localWorkloads() localWorkloads {
	local := localWorkloads{}
	for _, w := range ob.dataplane.Workloads() {
		local[w.String()] = w
	}
	return local
}

// lackName reports whether an edge to an outside address is a request, and one of its running clients knows no name of
// the address. No rule for a name allows that client's calls, so they must not count as calls to the name.
func (local localWorkloads) lackName(e *flow.Edge) bool {
	return e.Requested() && slices.ContainsFunc(e.Clients.Items, func(m flow.Seen[flow.Member]) bool {
		w := local[m.What.String()]
		return w != nil && len(lookups(w, e.Server.Addr)) == 0
	})
}

// othersLackName returns [flow.Record.OthersLackName] for a call whose client knows a name of its server.
func (ob *Observer) othersLackName(c *Call) bool {
	if c.Server.Kind != identity.World {
		return false
	}
	e, found := ob.Graph.Edge(c.key())
	return found && e.Key == c.key() && ob.localWorkloads().lackName(&e)
}

// nameLate names external hosts whose DNS response was processed after the connection.
func (ob *Observer) nameLate() {
	local := ob.localWorkloads()
	for _, e := range ob.Graph.Edges() {
		if e.Server.Kind != identity.World || !e.Server.Addr.IsValid() || len(e.Names.Items) > 0 || local.lackName(&e) {
			continue
		}
		for _, m := range e.Clients.Items {
			ob.Graph.NameHostByLookups(e.Key, lookups(local[m.What.String()], e.Server.Addr))
		}
	}
}
