package alertcmd

import (
	"context"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/patch"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
)

// checkDenials withdraws the advice to deny from the alerts for which that command would be refused, the newest first. Only a
// call to a name needs the check, because a Deny rule can match any other.
func (a *app) checkDenials(ctx context.Context, list []alert.Alert) {
	hasName := func(e alert.Edge) bool { return e.Name != "" }
	tried := 0
	for i := len(list) - 1; i >= 0 && tried < patch.MaxTriedDenials; i-- {
		al := &list[i]
		if !slices.ContainsFunc(adviceOf(al), hasPurpose(advice.Deny)) || !slices.ContainsFunc(al.Details.Edges, hasName) {
			continue
		}
		for _, subjects := range al.Choices() { // at most one, because the client of a name is a service
			tried++
			if _, refused := patch.TryDenial(ctx, a.Patch, api.PatchRequest{Alert: ownID(al), Subjects: subjects}); refused {
				al.WithdrawDenial()
			}
		}
	}
}
