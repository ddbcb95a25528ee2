package rollout

import (
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// nodePortQuestion is about a port that the node n3 has forwarded.
func nodePortQuestion() api.Question {
	return api.Question{
		ID: "published:shop/web:TCP/80", Service: "shop/web", Ports: "TCP/80",
		Evidence: []api.Connection{{Client: "node:n3", Server: "shop/web", Protocol: "TCP", Port: 80}},
	}
}

func TestRisksOfNobody(t *testing.T) {
	const always = "the answer nobody can block the calls to TCP/80 that arrived from node:n3; besides outside clients, " +
		"they can come from a node itself, a pod on the host network, a pod that calls through a proxying load balancer, "
	for unreported, want := range map[bool]string{
		false: always + "or a pod that called while its node's daemon was down",
		true:  always + "or a pod on a node whose daemon does not answer (n2)",
	} {
		f, q := &Facts{Graph: api.Graph{Missing: []api.MissingNode{{Node: "n2"}}}}, nodePortQuestion()
		q.Unreported = unreported
		if got := strings.Join(f.RisksOfNobody(q), "\n"); got != want {
			t.Errorf("unreported %t:\n got %s\nwant %s", unreported, got, want)
		}
	}
}

// An older daemon does not set Unreported.
func TestMissingForwarderHidesClients(t *testing.T) {
	for missing, want := range map[api.MissingNode]int{{Node: "n3"}: 1, {Node: "n3", Idle: true}: 0, {Node: "n2"}: 0} {
		f := &Facts{Graph: api.Graph{Missing: []api.MissingNode{missing}}}
		if got := f.hiddenClients(nodePortQuestion(), "n3"); len(got) != want {
			t.Errorf("%+v: got %q, want %d clients", missing, got, want)
		}
	}
}
