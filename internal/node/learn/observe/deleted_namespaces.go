package observe

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

// withoutDeleted removes the edges that have an end in a deleted Kubernetes namespace. They stay stored until they
// expire, and apply again if the namespace is created anew.
func (ob *Observer) withoutDeleted(edges []flow.Edge) []flow.Edge {
	view := ob.index.View()
	deleted := map[string]bool{ob.cfg.Namespace: false} // containers outside Kubernetes need no Namespace object
	isDeleted := func(end flow.End) bool {
		if end.Kind != identity.Pod {
			return false
		}
		name := end.Service.Namespace
		if _, known := deleted[name]; !known {
			deleted[name] = len(view.In(name)) == 0 && ob.hooks.Manifests.LacksNamespace(name)
		}
		return deleted[name]
	}
	return slices.DeleteFunc(edges, func(e flow.Edge) bool { return isDeleted(e.Client) || isDeleted(e.Server) })
}
