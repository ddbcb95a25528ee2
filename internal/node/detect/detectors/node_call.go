package detectors

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/observe"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// NodeCall detects that the node calls an enforced service on a port that is neither learned nor a declared probe. Every
// container in the host's network has the node's permissions.
type NodeCall struct{}

// Detect implements [observe.Detector].
func (NodeCall) Detect(e *observe.Event) observe.Findings {
	r := &e.Record
	fromNode := e.Kind == flow.NewConnection && e.Client.Kind == identity.Node && !r.Masqueraded && r.Protocol.HasPorts()
	if !fromNode || !e.Unfamiliar || e.ServerMode != policy.Enforce || e.Server.Workload == nil {
		return observe.Findings{}
	}
	if r.Protocol == identity.TCP && slices.Contains(e.Server.Workload.ProbePorts, r.Port) {
		return observe.Findings{}
	}

	// The call is expected if the policies would allow it without the built-in rule.
	view := *e.State.View
	view.NoNode = true
	side := e.State.Policies.Set.EvaluateSide(&view, e.Connection(), policy.Ingress)
	return observe.Findings{NodeCall: side.Verdict != policy.Allow}
}
