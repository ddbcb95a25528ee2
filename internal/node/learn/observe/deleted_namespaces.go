package observe

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

// withoutDeleted removes the edges that have an end in a deleted Kubernetes namespace. They stay stored until they
// expire, and apply again if the namespace is created anew.
func (ob *Observer) withoutDeleted(edges []flow.Edge) []flow.Edge {
	deleted := map[string]bool{}
	isDeleted := func(end flow.End) bool {
		if end.Kind != identity.Pod {
			return false
		}
		name := end.Service.Namespace
		if _, known := deleted[name]; !known {
			deleted[name] = ob.IsDeleted(name)
		}
		return deleted[name]
	}
	return slices.DeleteFunc(edges, func(e flow.Edge) bool { return isDeleted(e.Client) || isDeleted(e.Server) })
}

// IsDeleted reports whether a Kubernetes namespace no longer exists. Containers outside Kubernetes need no Namespace object.
func (ob *Observer) IsDeleted(namespace string) bool {
	return namespace != ob.cfg.Namespace && len(ob.index.View().In(namespace)) == 0 && ob.hooks.Manifests.LacksNamespace(namespace)
}
