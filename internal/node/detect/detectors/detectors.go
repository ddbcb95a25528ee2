// Package detectors has the anomaly detectors that examine each flow record. Each is an [observe.Detector] in a file of
// its own, and is listed in internal/node/hooks.go.
package detectors

import (
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/observe"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// callsOutside reports whether a workload reports a call of its own to an external host.
func callsOutside(e *observe.Event) bool {
	return e.Record.Direction == policy.Egress && e.Server.Kind == identity.World
}

// allowsAnyHost reports whether the client may call any external host.
func allowsAnyHost(e *observe.Event) bool {
	conn := e.Connection()
	conn.Server = identity.Peer{Kind: identity.World, Addr: directory.SomeWorld}
	conn.Names = nil
	return !e.Decision.Egress.Isolated || e.State.DecideSide(conn, policy.Egress).Verdict == policy.Allow
}
