package nodetest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/node"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Follow starts the components that follow the API server of a kubeconfig, as node1 in mode alert. They run until
// stop is called or the test ends.
func Follow(t *testing.T, dir, kubeconfig string, edits ...func(*config.Config)) (n *node.Node, stop func()) {
	t.Helper()
	follow := func(cfg *config.Config) {
		cfg.Node = "node1"
		cfg.DefaultMode = policy.AlertMode
		cfg.Kubernetes = &config.Kubernetes{Kubeconfig: kubeconfig}
	}
	n = Open(t, dir, time.Now, slices.Insert(edits, 0, follow)...)
	stopAll := Run(t, n.Kubernetes.Run, func(ctx context.Context) { _ = routine.Group(ctx, n.PolicyStatus.Run, n.Webhook.Run) }) // neither fails
	return n, func() {
		stopAll()
		_ = n.Store.Close()
	}
}

// Pod returns the manifest of a pod on node1 whose service is named app. host is the last byte of its address.
func Pod(namespace, app string, host int) string {
	return fmt.Sprintf("apiVersion: v1\nkind: Pod\nmetadata: {name: %s-1, namespace: %s, labels: {app: %[1]s}}\n"+
		"spec: {nodeName: node1}\nstatus: {phase: Running, podIP: 10.88.0.%[3]d}", app, namespace, host)
}

// Connect waits for two pods from [Pod] and records an allowed TCP connection between them.
func Connect(t *testing.T, n *node.Node, client, server string, port uint16) {
	t.Helper()
	var peers [2]identity.Peer
	for i, service := range []string{client, server} {
		wait.For(t, "the pod of "+service, func() error {
			w := n.Index.View().Workload("pod:" + service + "-1")
			if w == nil {
				return errors.New("not in the index")
			}
			peers[i] = resolve.PodPeer(w)
			return nil
		})
	}
	n.Observer.Graph.Observe(flow.Record{
		Time: time.Now(), Event: flow.NewConnection, Workload: peers[1].Workload.ID, Direction: policy.Ingress, Verdict: policy.Allow, Protocol: identity.TCP,
		Client: peers[0].Addr, Server: peers[1].Addr, Port: port, Count: 1,
	}, peers[0], peers[1], nil)
}
