package desired

import (
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// DecideBackends decides a connection to a Service address for each backend, including quarantines.
func (s *Snapshot) DecideBackends(view *identity.View, c policy.Connection) []policy.BackendDecision {
	backends := s.Policies.Set.EvaluateBackends(view, c, nil)
	for i, b := range backends {
		c.Server, c.Port = b.Server, b.Port
		backends[i].Decision = s.QuarantinedDecision(view, c, b.Decision)
	}
	return backends
}
