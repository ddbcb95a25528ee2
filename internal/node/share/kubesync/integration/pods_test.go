package kubesync_test

import (
	"errors"
	"fmt"
	"io"
	"runtime"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/kube/live"
)

func newNode(t *testing.T) *node.Node {
	return nodetest.Create(t, t.TempDir(), time.Now, func(cfg *config.Config) { cfg.Kubernetes = &config.Kubernetes{} })
}

// listPods streams the pods with the numbers from first to last, and ends with err.
func listPods(t *testing.T, n *node.Node, first, last int, err error) {
	got := n.Kubernetes.ReplacePods(func(put func(*live.Object)) error {
		for i := first; i <= last; i++ {
			o, err := live.Restore(live.Pods, fmt.Appendf(nil, `{"metadata": {"name": "app%d-7d4b9c8f6d-%05d", "namespace": "shop", "labels": {"app": "app%[1]d"}},
				"spec": {"nodeName": "far"}, "status": {"podIP": "10.1.%[3]d.%d"}}`, i/10, i, i/250, i%250+1), nil)
			if err != nil {
				t.Fatal(err)
			}
			o.Data = nil // as after the cache is written
			put(o)
		}
		return err
	})
	if !errors.Is(got, err) {
		t.Fatalf("error %v, want %v", got, err)
	}
}

func TestOnlyACompleteListRemovesPods(t *testing.T) {
	n := newNode(t)
	for _, step := range []struct {
		first, last int
		err         error
		want        int
	}{{1, 5, nil, 5}, {5, 6, io.ErrUnexpectedEOF, 6}, {5, 7, nil, 3}} {
		listPods(t, n, step.first, step.last, step.err)
		if got := len(n.Index.View().Workloads); got != step.want || n.Index.Count(identity.SourceKube) != got {
			t.Errorf("%+v: %d pods", step, got)
		}
	}
}

func TestTerminatingPod(t *testing.T) {
	n := newNode(t)
	pod := &identity.Workload{Namespace: "shop", Name: "db-0"}
	const deleted = `"deletionTimestamp": "2026-01-02T03:04:05Z"`
	for _, step := range []struct {
		metadata string // empty: the pod is gone
		want     bool
	}{{`"uid": "a"`, false}, {deleted, true}, {`"uid": "b"`, false}, {deleted, true}, {"", false}} {
		err := n.Kubernetes.ReplacePods(func(put func(*live.Object)) error {
			if step.metadata == "" {
				return nil
			}
			o, err := live.Restore(live.Pods, fmt.Appendf(nil, `{"metadata": {"name": "db-0", "namespace": "shop", %s}}`, step.metadata), nil)
			if err == nil {
				put(o)
			}
			return err
		})
		if got := n.Kubernetes.Terminating(pod); err != nil || got != step.want {
			t.Errorf("%s: got %t, %v; want %t", step.metadata, got, err, step.want)
		}
	}
}

// TestMemoryPerPod guards the figure that the sizing guide in docs/reference/performance.md rests on.
func TestMemoryPerPod(t *testing.T) {
	const pods, limit = 6000, 1200
	n := newNode(t)
	n.Index.SetNamespaceLabels(map[string]identity.Labels{"shop": {"env": "prod"}})
	before := nodetest.LiveBytes()
	listPods(t, n, 1, pods, nil)
	n.Index.View()
	each := (nodetest.LiveBytes() - before) / pods
	if t.Logf("%d bytes per pod", each); each > limit {
		t.Errorf("limit %d", limit)
	}
	runtime.KeepAlive(n)
}
