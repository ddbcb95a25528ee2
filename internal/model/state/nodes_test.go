package state

import (
	"maps"
	"slices"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// Pods are applied while their list is read, so this node's daemon can be known before the others.
func TestPartialViewExcludesNoNode(t *testing.T) {
	index := identity.NewIndex("a")
	index.SetNodes(map[string]identity.NodeInfo{"a": {}, "b": {}, "win": {Labels: identity.Labels{"kubernetes.io/os": "windows"}}})
	index.Upsert(identity.Workload{ID: "daemon", Namespace: "bulkhead", Name: "daemon", Node: "a", HostNetwork: true,
		Labels: identity.Labels{"app.kubernetes.io/name": "bulkhead", "app.kubernetes.io/component": "daemon"}})
	for partial, want := range map[bool][]string{true: {"win"}, false: {"b", "win"}} {
		index.SetPartial(partial)
		if got := slices.Sorted(maps.Keys(NodesWithoutDaemon(index.View()))); !slices.Equal(got, want) {
			t.Errorf("partial %v: nodes without a daemon %v, want %v", partial, got, want)
		}
	}
}
