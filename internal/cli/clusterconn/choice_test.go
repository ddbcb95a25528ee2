package clusterconn

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/kube/live/livetest"
)

// fleet is an API server that limits its lists. Its pods are Ready and named after their nodes.
type fleet struct {
	pods  []corev1.Pod
	run   map[string]container
	execs atomic.Int64
}

func (f *fleet) add(node string, run container) {
	pod := corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: node, Namespace: defaultNamespace}, Spec: corev1.PodSpec{NodeName: node}}
	if run != nil {
		pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
		pod.Status.ContainerStatuses = []corev1.ContainerStatus{
			{Name: daemonContainer, State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}},
		}
	}
	f.pods, f.run[node] = append(f.pods, pod), run
}

func (f *fleet) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch {
	case !strings.HasSuffix(r.URL.Path, "/exec"):
		list := corev1.PodList{Items: f.pods}
		if limit, _ := strconv.Atoi(r.URL.Query().Get("limit")); limit > 0 {
			list.Items = f.pods[:min(limit, len(f.pods))]
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(list)
	case r.Method == http.MethodPost:
		f.execs.Add(1)
		exec(w, r, f.run[path.Base(path.Dir(r.URL.Path))])
	default: // a WebSocket request
		w.WriteHeader(http.StatusBadRequest)
	}
}

func (f *fleet) status(t *testing.T, patience time.Duration) (api.Status, error) {
	server := httptest.NewServer(f)
	t.Cleanup(server.Close)
	d := NewDaemon(New(Options{Kubeconfig: livetest.Kubeconfig(t, server.URL)}, "test"), "", "v2")
	d.patience = patience
	c := api.NewClientWithTransport("test", d)
	t.Cleanup(c.Close)
	return c.Status(t.Context())
}

func refusing(_ io.Reader, _, stderr io.Writer) { fmt.Fprintln(stderr, "no route to host") }

func TestDeadDaemonsAreSkipped(t *testing.T) {
	silent := func(stdin io.Reader, _, _ io.Writer) { _, _ = io.Copy(io.Discard, stdin) }
	for name, tt := range map[string]struct {
		dead     container
		patience time.Duration
	}{
		"refusing":    {refusing, time.Hour},
		"silent":      {silent, 10 * time.Millisecond},
		"not running": {nil, time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			f := &fleet{run: map[string]container{}}
			for i := range 55 { // more than a short list has
				f.add(fmt.Sprint("dead", i), tt.dead)
			}
			f.add("live", daemon(t, "live", "v2"))

			began := time.Now()
			status, err := f.status(t, tt.patience)
			if took := time.Since(began); err != nil || status.Node != "live" || took >= tunnelTimeout {
				t.Errorf("got node %q and %v after %v, want the live one before any attempt times out", status.Node, err, took)
			}
		})
	}
}

func TestOneDaemonIsTriedIfItAnswers(t *testing.T) {
	f := &fleet{run: map[string]container{}}
	f.add("a", daemon(t, "a", "v2"))
	f.add("b", daemon(t, "b", "v2"))
	if status, err := f.status(t, time.Hour); err != nil || status.Node != "a" || f.execs.Load() != 1 {
		t.Errorf("got node %q and %v after %d attempts, want a after one", status.Node, err, f.execs.Load())
	}
}

func TestErrorNamesFirstDaemon(t *testing.T) {
	f := &fleet{run: map[string]container{}}
	for _, node := range []string{"a", "b", "c", "d"} {
		f.add(node, refusing)
	}
	_, err := f.status(t, time.Millisecond)
	if !api.HasCode(err, api.NotReady) || !strings.Contains(err.Error(), "on node a ") || f.execs.Load() != 4 {
		t.Errorf("got %v after %d attempts, want the error of a after four", err, f.execs.Load())
	}
}
