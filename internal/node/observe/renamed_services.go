package observe

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

// RenameServices moves state learned under the service names of older versions to the current names. Call it when all
// workloads are known.
func (ob *Observer) RenameServices() {
	heirs := heirsIn(ob.index.View(), ob.cfg.LabelOrder)
	ob.Baseline.Rename(ob.Graph.Rename(heirs), heirs)
	ob.markDirty()
}

// renamed converts the service names in edges received from older versions.
func (ob *Observer) renamed(edges []flow.Edge) []flow.Edge {
	if !slices.ContainsFunc(edges, func(e flow.Edge) bool { return e.Labelled }) {
		return edges
	}
	heirs := heirsIn(ob.index.View(), ob.cfg.LabelOrder)
	var out []flow.Edge
	for i := range edges {
		if edges[i].Labelled {
			out = append(out, edges[i].Rename(heirs)...)
		} else {
			out = append(out, edges[i])
		}
	}
	return out
}

// heirsIn maps the service names of older versions to current ones.
func heirsIn(view *identity.View, order []string) flow.Heirs {
	find := identity.FindHeirs(view, order)
	return func(s identity.Service, m *flow.Member, port uint16) []identity.Service {
		if m == nil {
			return find(s, "", port)
		}
		return find(s, m.Name, port)
	}
}
