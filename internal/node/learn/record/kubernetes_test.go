package record_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
	"github.com/bulkhead-firewall/bulkhead/kube/live/livetest"
)

func TestChangesOfObjectsOutlastARestart(t *testing.T) {
	dir, server := t.TempDir(), &livetest.Server{}
	kubeconfig := livetest.Kubeconfig(t, server.Start(t, nil))
	n, stop := nodetest.Follow(t, dir, kubeconfig)
	n.Kubernetes.CatchUp(t.Context())

	// Only a watch event that follows the write soon has its author, so a slow machine may need several edits.
	port := 0
	wait.For(t, "a change with its field manager", func() error {
		if h := n.Kubernetes.ObjectHistory(t.Context()); len(h.Changes) > 0 && h.Changes[0].Who == "argocd" {
			return nil
		}
		port++
		server.Apply(t, fmt.Sprintf(`apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: db
  namespace: shop
  managedFields: [{manager: helm, time: "2020-01-01T00:00:00Z"}, {manager: argocd, time: %q}]
spec: {podSelector: {}, ingress: [{ports: [{port: %d}]}]}
`, time.Now().Format(time.RFC3339), port))
		return fmt.Errorf("not after %d edits", port)
	})
	want := n.Kubernetes.ObjectHistory(t.Context()).Changes[0]
	stop()
	n.History.Stop()

	n, _ = nodetest.Follow(t, dir, kubeconfig)
	h, err := n.Query.ObjectHistory(t.Context())
	for _, c := range h.Earlier {
		if c.Number == want.Number && c.Who == "argocd" && c.Policies[0].Name == "db" && len(h.Changes) == 0 {
			return
		}
	}
	t.Errorf("history %+v, %v; want %+v among the earlier changes, and none to roll back", h, err, want)
}
