package kubesync_test

import (
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/kube/live/livetest"
)

func TestMissingJournalIsEmpty(t *testing.T) {
	server := &livetest.Server{}
	n, stop := nodetest.Follow(t, t.TempDir(), livetest.Kubeconfig(t, server.Start(t, nil)))
	defer stop()
	if entries, err := n.Kubernetes.Journal(t.Context(), "shop"); len(entries) > 0 || err != nil {
		t.Errorf("got %v and the error %v, want neither", entries, err)
	}
}
