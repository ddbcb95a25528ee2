package release

import "github.com/bulkhead-firewall/bulkhead/api"

// Observe sets the edges that a daemon would report.
func (w *World) Observe(edges []api.Edge) { w.observed = edges }

// Refuse adds a call that a daemon would report as refused.
func (w *World) Refuse(d api.Dependency) { w.refused[d] = true }

// AddUpstream adds a query that a daemon would report as lacking a rule.
func (w *World) AddUpstream(c api.Connection) { w.upstreams = append(w.upstreams, c) }
