package alerting

import (
	"maps"

	"github.com/bulkhead-firewall/bulkhead/alert"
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
}

func (e *evaluated) equal(o *evaluated) bool {
	return e.policies == o.policies && e.modes == o.modes && maps.Equal(e.quarantines, o.quarantines)
}

// restoredIn returns the current state with the earlier parts.
func (e *evaluated) restoredIn(current *state.State) *state.State {
	earlier := current.With(e.policies, e.modes)
	earlier.Quarantines = e.quarantines
	return earlier
}

// Reevaluate marks the connections in alerts that pass after a change of policies, modes or quarantines.
func (am *Manager) Reevaluate() {
	is := am.desired.Snapshot()
	current := &evaluated{is.Policies, is.Modes, is.Quarantines}
	previous := am.evaluatedWith.Swap(current)
	if previous == nil || previous.equal(current) {
		return
	}
	was := previous.restoredIn(is)
	view := is.View
	am.alerts.List.Reconsider(func(a *alert.Alert, e alert.Edge) bool {
		clients, err1 := Peers(view, ClientOf(a, e), 0)
		servers, err2 := Peers(view, e.Server, e.Port)
		if err1 != nil || err2 != nil {
			return false
		}
		c, _, err := explain.StandIn(1, min(len(servers), maxServersEvaluated), func(_, i int) (policy.Connection, error) {
			return ConnectionOf(clients[0], servers[i], e), nil
		}, is.Outcome)
		if err != nil {
			return false
		}
		// A connection that policy also allowed before had another cause, such as a late reply or an expired name.
		return is.Outcome(c) > e.Verdict && (!e.Passed.IsZero() || was.Outcome(c) <= e.Verdict)
	})
}
