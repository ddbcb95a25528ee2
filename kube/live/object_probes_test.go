package live

import (
	"slices"
	"strings"
	"testing"
)

func TestProbePorts(t *testing.T) {
	data := []byte(`{"metadata": {"name": "web", "namespace": "shop"}, "spec": {"containers": [
 {"ports": [{"name": "admin", "containerPort": 81}, {"containerPort": 80}],
  "readinessProbe": {"httpGet": {"port": "admin", "httpHeaders": [{"name": "a", "value": "secret"}]}}},
 {"livenessProbe": {"grpc": {"port": 82}}, "startupProbe": {"tcpSocket": {"port": 83}},
  "lifecycle": {"preStop": {"httpGet": {"port": 84}}}}]}}`)
	for _, from := range []string{"the API", "the store"} {
		o, err := Restore(Pods, data, nil)
		if err != nil {
			t.Fatal(err)
		}
		data = o.Data
		if want := []uint16{81, 82, 83, 84}; !slices.Equal(o.Pod.ProbePorts, want) || strings.Contains(string(data), "secret") {
			t.Errorf("from %s: got %v and %s, want %v and no header", from, o.Pod.ProbePorts, data, want)
		}
	}
}
