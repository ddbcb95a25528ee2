package alerting

import (
	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/explain"
)

// maxServersEvaluated limits the workloads of a service for which the connection of an alert is evaluated.
const maxServersEvaluated = 16

// evaluated is the state against which alerts were last evaluated.
type evaluated struct {
	rules *desired.Policies
	modes *desired.Modes
}

// Reevaluate marks the connections in alerts that pass after a change of policies or modes.
func (am *Manager) Reevaluate() {
	state := am.desired.Snapshot()
	is := evaluated{state.Policies, state.Modes}
	was := am.evaluatedWith.Swap(&is)
	if was == nil || *was == is {
		return
	}
	view := am.index.View()
	am.alerts.List.Reconsider(func(a *alert.Alert, e alert.Edge) bool {
		clients, err1 := resolve.All(view, EndOfAlert(a))
		servers, err2 := resolve.Servers(view, e.Server, e.Port)
		if err1 != nil || err2 != nil {
			return false
		}
		c, _, err := explain.StandIn(1, min(len(servers), maxServersEvaluated), func(_, i int) (policy.Connection, error) {
			return ConnectionOf(clients[0], servers[i], e), nil
		}, func(c policy.Connection) policy.Verdict { return is.outcome(view, c) })
		if err != nil {
			return false
		}
		// A connection that policy also allowed before had another cause, such as a late reply or an expired name.
		return is.outcome(view, c) > e.Verdict && (!e.Passed.IsZero() || was.outcome(view, c) <= e.Verdict)
	})
}

func (j evaluated) outcome(view *identity.View, c policy.Connection) policy.Verdict {
	return (&desired.Snapshot{Policies: j.rules, Modes: j.modes, View: view}).Outcome(c)
}
