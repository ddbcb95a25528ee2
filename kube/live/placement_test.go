package live

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path"
	"testing"
)

func TestNodeLeavesDaemonSet(t *testing.T) {
	const node = `{"metadata": {"name": "n1", "labels": {"pool": "a"}}, "spec": {"taints": [
		{"key": "gpu", "value": "1", "effect": "NoExecute"}, {"key": "node.kubernetes.io/not-ready", "effect": "NoExecute"}, {"key": "b", "effect": "NoSchedule"}]}}`
	const tolerant = `"tolerations": [{"operator": "Exists"}], `
	affinity := func(terms string) string {
		return tolerant + `"affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [` + terms + `]}}}`
	}
	for _, tt := range []struct {
		node, spec string
		want       presence
	}{
		{"n1", tolerant + `"nodeSelector": {"pool": "a"}`, there},
		{"n1", tolerant + `"nodeSelector": {"pool": "b"}`, gone},
		{"unreadable", tolerant + `"nodeSelector": {"pool": "b"}`, there},
		{"n1", affinity(`{"matchExpressions": [{"key": "pool", "operator": "NotIn", "values": ["a"]}]}`), gone},
		{"n1", affinity(`{"matchExpressions": [{"key": "x", "operator": "Exists"}]}, {"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["n1"]}]}`), there},
		{"n1", affinity(`{"matchExpressions": [{"key": "pool", "operator": "Newer"}]}`), there},
		{"n1", `"tolerations": [{"key": "gpu", "value": "1"}]`, there},
		{"n1", `"tolerations": [{"key": "gpu", "value": "2"}]`, gone},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			switch path.Base(r.URL.Path) {
			case "n1":
				fmt.Fprint(w, node)
			case "bulkhead":
				fmt.Fprintf(w, `{"spec": {"template": {"spec": {%s}}}}`, tt.spec)
			default:
				w.WriteHeader(http.StatusForbidden)
			}
		}))
		r, err := NewRemoval(Config{Kubeconfig: kubeconfig(t, server.URL)}, "bulkhead-system", "bulkhead", slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		r.Node = tt.node
		if got := r.ask(t.Context()); got != tt.want {
			t.Errorf("%s, %s: got %d, want %d", tt.node, tt.spec, got, tt.want)
		}
		server.Close()
	}
}
