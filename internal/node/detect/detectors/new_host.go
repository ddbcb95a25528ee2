package detectors

import (
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/observe"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// NewHost detects that a service with stable destinations calls another external host, under a rule that allows any host.
type NewHost struct {
	Config *config.Config
	Graph  *flow.Graph
}

// Detect implements [observe.Detector].
func (d NewHost) Detect(e *observe.Event) observe.Findings {
	newEdge := e.Kind == flow.NewConnection && e.Sighting.New && !e.Sighting.Folded
	if !newEdge || !callsOutside(e) || e.ClientMode == policy.Learn {
		return observe.Findings{}
	}
	byRule := e.Record.Verdict == policy.Allow && e.Decision.Verdict == policy.Allow && e.Decision.Egress.Isolated
	return observe.Findings{NewHost: byRule && allowsAnyHost(e) && d.isRare(e.Sighting.Key)}
}

// isRare reports whether the client of an edge rarely calls a new host.
func (d NewHost) isRare(k flow.Key) bool {
	var counts []uint64
	for _, e := range d.Graph.Edges() {
		if e.Client != k.Client || e.Server.Kind != identity.World || e.Key == k {
			continue
		}
		if !e.Server.Addr.IsValid() && e.Server.Name == "" {
			return false // the hosts are merged into one edge
		}
		counts = append(counts, e.Count())
	}
	return d.Config.Alerts.NewDestination.Odd(counts)
}
