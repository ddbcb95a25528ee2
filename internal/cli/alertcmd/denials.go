package alertcmd

import (
	"context"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/patch"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
)

// callsName reports whether an alert has a call to a name. A list checks only those, because each check surveys all nodes, and
// a Deny rule can match any other call.
func callsName(al *alert.Alert) bool {
	return slices.ContainsFunc(al.Details.Edges, func(e alert.Edge) bool { return e.Name != "" })
}

// hasOneChoice reports whether one command decides an alert. That of several outside clients has one for each.
func hasOneChoice(al *alert.Alert) bool { return len(al.Choices()) == 1 }

// checkDenials withdraws the advice to deny from the selected alerts for which that command would be refused, the newest first.
func (a *app) checkDenials(ctx context.Context, list []alert.Alert, selects func(*alert.Alert) bool) {
	tried := 0
	for i := len(list) - 1; i >= 0 && tried < patch.MaxTriedDenials; i-- {
		al := &list[i]
		if !slices.ContainsFunc(adviceOf(al), hasPurpose(advice.Deny)) || !selects(al) {
			continue
		}
		for _, subjects := range al.Choices() { // at most one; the client of a name is a service
			tried++
			if _, refused := patch.TryDenial(ctx, a.Patch, api.PatchRequest{Alert: ownID(al), Subjects: subjects}); refused {
				al.WithdrawDenial()
			}
		}
	}
}
