package alerting

import (
	"maps"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/explain"
)

// maxServersEvaluated limits the workloads of a service for which the connection of an alert is evaluated.
const maxServersEvaluated = 16

// evaluated has the parts of an earlier state that users change. It omits the view, which is large.
type evaluated struct {
	policies    *state.Policies
	modes       *state.Modes
	quarantines state.Quarantines
	ordered     *state.Ordered
}

func (e *evaluated) equal(o *evaluated) bool {
	return e.policies == o.policies && e.modes == o.modes && e.ordered == o.ordered && maps.Equal(e.quarantines, o.quarantines)
}

// restoredIn returns the current state with the earlier parts.
func (e *evaluated) restoredIn(current *state.State) *state.State {
	earlier := current.With(e.policies, e.modes)
	earlier.Quarantines, earlier.Ordered = e.quarantines, e.ordered
	return earlier
}

// Reevaluate marks the connections in alerts that pass after a change of policies, modes or quarantines.
func (am *Manager) Reevaluate() {
	after := am.desired.Snapshot()
	current := &evaluated{policies: after.Policies, modes: after.Modes, quarantines: after.Quarantines, ordered: after.Ordered}
	previous := am.evaluatedWith.Swap(current)
	if previous == nil || previous.equal(current) {
		return
	}
	before := previous.restoredIn(after)
	am.alerts.List.Reconsider(func(a *alert.Alert, e alert.Edge) bool {
		before, after := before, after
		if !e.Quarantined { // a quarantine does not bring back a denial that a change of policy has ended
			before, after = before.WithoutQuarantines(), after.WithoutQuarantines()
		}
		conn, known := representative(after, a, e)
		if !known || after.Outcome(conn) <= e.Verdict { // a greater verdict is more permissive
			return false
		}
		// Mark the connection only if it is marked already or if this change relaxed its verdict. If policy allowed it
		// before the change too, the alert had another cause, such as a late reply or an expired DNS name.
		return !e.Passed.IsZero() || before.Outcome(conn) <= e.Verdict
	})
}

// representative returns the connection between current peers that stands for an edge of an alert.
func representative(s *state.State, a *alert.Alert, e alert.Edge) (conn policy.Connection, known bool) {
	clients, clientErr := Peers(s.View, ClientOf(a, e), 0)
	servers, serverErr := Peers(s.View, e.Server, e.Port)
	if clientErr != nil || serverErr != nil {
		return policy.Connection{}, false
	}
	if e.Server == policy.NetworkDNS { // each client has its own resolvers
		queried := servers[0]
		if a.Server.Service == e.Server {
			queried.Addr = a.Server.Addr
		}
		servers = []identity.Peer{resolve.OwnResolver(s.View, clients[0].Workload, queried)}
	}
	toServer := func(_, i int) (policy.Connection, error) { return ConnectionOf(clients[0], servers[i], e), nil }
	conn, _, err := explain.StandIn(1, min(len(servers), maxServersEvaluated), toServer, s.Outcome)
	return conn, err == nil
}
