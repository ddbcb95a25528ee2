package query_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
	"github.com/bulkhead-firewall/bulkhead/kube/live/livetest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const twoNodes = `apiVersion: v1
kind: Namespace
metadata: {name: shop, labels: {bulkhead.dev/mode: enforce}}
---
apiVersion: v1
kind: Node
metadata: {name: node1}
---
apiVersion: v1
kind: Node
metadata: {name: node2}
---
apiVersion: v1
kind: Pod
metadata: {name: proxy-1, namespace: shop, labels: {app: proxy}}
spec: {nodeName: node2, hostNetwork: true}
status: {phase: Running, podIP: 192.0.2.2}
`

// TestKubernetesNodeWithoutDaemon runs with an API server that has stopped.
func TestKubernetesNodeWithoutDaemon(t *testing.T) {
	server := &livetest.Server{}
	url := server.Start(t, nil)
	server.Apply(t, twoNodes)
	n, _ := nodetest.Follow(t, t.TempDir(), livetest.Kubeconfig(t, url))
	mode := func() policy.Mode {
		return n.Desired.Snapshot().Modes.Of(identity.Service{Namespace: "shop", Name: "db"})
	}
	all := api.WithScope(t.Context(), api.Scope{Node: api.AllNodes})
	wait.For(t, "the label, the node and its host-network pod", func() error {
		s, _ := n.Query.Status(all)
		g, _ := n.Query.Graph(t.Context())
		if mode() != policy.Enforce || len(s.Missing) != 1 || len(g.Nodes) != 1 || !g.Nodes[0].HostNetwork || !slices.Equal(*g.Nodes[0].Nodes, []string{"node2"}) {
			return fmt.Errorf("mode %s, missing %+v, graph %+v", mode(), s.Missing, g.Nodes)
		}
		return nil
	})
	server.Stop()
	is, err := n.Query.Apply(t.Context(), api.ApplyRequest{Mode: "learn", Services: []string{"*"}, Wait: "1m"})
	if err != nil || mode() != policy.Learn || len(is.Nodes) != 1 || is.Nodes[0].Node != "node2" || is.Nodes[0].InForce {
		t.Errorf("after the emergency switch: mode %s, %+v, %v", mode(), is, err)
	}
	if _, err := n.Query.Apply(all, api.ApplyRequest{Do: api.DoLift}); err != nil || mode() != policy.Enforce {
		t.Errorf("after lifting it: mode %s, %v", mode(), err)
	}
}
