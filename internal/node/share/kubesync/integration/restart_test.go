package kubesync_test

import (
	"maps"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
	"github.com/bulkhead-firewall/bulkhead/kube/live"
	"github.com/bulkhead-firewall/bulkhead/kube/live/livetest"
)

func remotePod(name, addr string) func() livetest.Message {
	return func() livetest.Message {
		p := &corev1.Pod{Spec: corev1.PodSpec{NodeName: "far"}, Status: corev1.PodStatus{Phase: corev1.PodRunning, PodIP: addr}}
		p.Namespace, p.Name = "shop", name
		return p
	}
}

// TestRestartKeepsUnchangedPods changes pods between the runs of a daemon.
func TestRestartKeepsUnchangedPods(t *testing.T) {
	dir, server := t.TempDir(), &livetest.Server{}
	kubeconfig := livetest.Kubeconfig(t, server.Start(t, nil))
	run := func(want map[string]string) {
		t.Helper()
		n, stop := nodetest.Follow(t, dir, kubeconfig)
		defer stop()
		wait.Until(t, "the first lists", func() (any, bool) { return n.Kubernetes.Status(), n.Kubernetes.Synced() })
		got := map[string]string{}
		for _, w := range n.Index.View().Workloads {
			got[w.Name] = w.Addrs[0].String()
		}
		if !maps.Equal(got, want) {
			t.Errorf("got the pods %v, want %v", got, want)
		}
	}
	expectKept := func(want int) {
		t.Helper()
		n := nodetest.Open(t, dir, time.Now, func(cfg *config.Config) { cfg.Kubernetes = &config.Kubernetes{Kubeconfig: kubeconfig} })
		defer n.Store.Close()
		kept := 0
		err := n.Store.Objects(func(key string, data []byte) {
			if o, _ := live.Restore(live.Pods, data, nil); strings.HasPrefix(key, "pods/") && n.Kubernetes.KeepPod(o.Digest) {
				kept++
			}
		})
		if err != nil || kept != want {
			t.Errorf("the next start can keep %d pods, %v; want %d", kept, err, want)
		}
	}

	// Pods that arrive as JSON have no digest, like those that an earlier release has cached.
	pods := map[string]string{"same": "10.1.0.1", "moved": "10.1.0.2", "deleted": "10.1.0.3"}
	for name, addr := range pods {
		server.Put("Pod", remotePod(name, addr))
	}
	run(pods)
	expectKept(0)
	server.Stop()

	server = &livetest.Server{Protobuf: true}
	kubeconfig = livetest.Kubeconfig(t, server.Start(t, nil))
	for name, addr := range pods {
		server.Put("Pod", remotePod(name, addr))
	}
	run(pods)
	expectKept(3)

	server.Put("Pod", remotePod("moved", "10.1.0.4"))
	server.Put("Pod", remotePod("new", "10.1.0.5"))
	server.Remove("Pod", remotePod("deleted", "10.1.0.3"))
	run(map[string]string{"same": "10.1.0.1", "moved": "10.1.0.4", "new": "10.1.0.5"})
	expectKept(3)
}
