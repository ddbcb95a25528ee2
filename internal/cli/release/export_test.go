package release

import "github.com/bulkhead-firewall/bulkhead/api"

// Observe sets the edges that a daemon would report.
func (w *World) Observe(edges []api.Edge) { w.observed = edges }
