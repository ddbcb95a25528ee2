package fanout

import (
	"slices"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

type membership struct {
	Transport
	alive, down []string
}

func (m membership) Peers() (alive, down []string) { return m.alive, m.down }

func TestRoster(t *testing.T) {
	index := identity.NewIndex("self")
	index.SetNodes(map[string]identity.NodeInfo{
		"self": {}, "draining": {}, "lingering": {}, "crashed": {}, "new": {}, "never-joined": {},
		"windows": {Labels: identity.Labels{"kubernetes.io/os": "windows"}},
	})
	members := membership{alive: []string{"draining"}, down: []string{"crashed", "deleted", "lingering"}}
	kubernetes, hosts := New("self", index), New("self", nil)
	kubernetes.Connect(members)
	hosts.Connect(members)
	kubernetes.ConnectKubernetes(func(node string) bool {
		return slices.Contains([]string{"draining", "lingering", "deleted", "never-joined"}, node)
	})

	for node, want := range map[string]struct{ kubernetes, hosts Presence }{
		"self":         {NodePresent, NodePresent},
		"draining":     {NodePresent, NodePresent},
		"crashed":      {NodeMissing, NodeMissing},
		"new":          {NodeMissing, NodeRemoved},
		"lingering":    {NodeRemoved, NodeMissing},
		"deleted":      {NodeRemoved, NodeMissing},
		"never-joined": {NodeRemoved, NodeRemoved},
		"windows":      {NodeRemoved, NodeRemoved},
		"unknown":      {NodeRemoved, NodeRemoved},
	} {
		for hub, want := range map[*Hub]Presence{kubernetes: want.kubernetes, hosts: want.hosts} {
			alive, missing := hub.Nodes()
			isMissing := slices.ContainsFunc(missing, func(m api.MissingNode) bool { return m.Node == node })
			if got := hub.Roster().Of(node); got != want || slices.Contains(alive, node) != (want == NodePresent) || isMissing != (want == NodeMissing) {
				t.Errorf("%s, Kubernetes %t: got %d, alive %q and missing %v; want %d", node, hub == kubernetes, got, alive, missing, want)
			}
		}
	}
}
