package live

import (
	"fmt"
	"net/http"
	"testing"
	"testing/synctest"

	"github.com/bulkhead-firewall/bulkhead/kube/live/livetest"
)

func TestNodeLeavesDaemonSet(t *testing.T) {
	const node = `{"kind": "Node", "metadata": {"name": "n1", "labels": {"pool": "a"}}, "spec": {"taints": [
		{"key": "gpu", "value": "1", "effect": "NoExecute"}, {"key": "node.kubernetes.io/not-ready", "effect": "NoExecute"}, {"key": "b", "effect": "NoSchedule"}]}}`
	const tolerant = `"tolerations": [{"operator": "Exists"}], `
	affinity := func(terms string) string {
		return tolerant + `"affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [` + terms + `]}}}`
	}
	for _, tt := range []struct {
		node, spec string
		want       presence
	}{
		{"n1", tolerant + `"nodeSelector": {"pool": "a"}`, present},
		{"n1", tolerant + `"nodeSelector": {"pool": "b"}`, excluded},
		{"unreadable", tolerant + `"nodeSelector": {"pool": "b"}`, present},
		{"n1", affinity(`{"matchExpressions": [{"key": "pool", "operator": "NotIn", "values": ["a"]}]}`), excluded},
		{"n1", affinity(`{"matchExpressions": [{"key": "x", "operator": "Exists"}]}, {"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["n1"]}]}`), present},
		{"n1", affinity(`{"matchExpressions": [{"key": "pool", "operator": "Newer"}]}`), present},
		{"n1", `"tolerations": [{"key": "gpu", "value": "1"}]`, present},
		{"n1", `"tolerations": [{"key": "gpu", "value": "2"}]`, excluded},
	} {
		synctest.Test(t, func(t *testing.T) {
			var server livetest.Server
			server.Apply(t, node)
			server.Apply(t, fmt.Sprintf(`{"kind": "DaemonSet", "metadata": {"name": "bulkhead", "namespace": "bulkhead-system"}, "spec": {"template": {"spec": {%s}}}}`, tt.spec))
			server.Refuse("Namespace", http.StatusForbidden)
			if tt.node == "unreadable" {
				server.Refuse("Node", http.StatusForbidden)
			}
			r := inMemoryRemoval(t, &server)
			r.Node = tt.node
			if got := r.query(t.Context()); got != tt.want {
				t.Errorf("%s, %s: got %d, want %d", tt.node, tt.spec, got, tt.want)
			}
		})
	}
}
