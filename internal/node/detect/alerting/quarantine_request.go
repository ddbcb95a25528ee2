package alerting

import (
	"context"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
)

// A user's request for a quarantine is recorded in the alert. Like an acknowledgement, it thereby reaches the node of
// the workload, which treats it as a response rule for that alert.

// requestQuarantine records a request in the port-scan alerts of a list.
func (am *Manager) requestQuarantine(m api.AlertMark, list []alert.Alert) error {
	duration, err := time.ParseDuration(m.Quarantine)
	scanByWorkload := func(a alert.Alert) bool { return a.Kind == alert.PortScan && len(a.Details.Workloads) > 0 }
	switch {
	case err != nil || duration <= 0 || duration > config.MaxResponse:
		return api.Errorf(api.BadRequest, "quarantine for %q: want a positive duration of at most 24h", m.Quarantine)
	case !slices.ContainsFunc(list, scanByWorkload):
		return api.Errorf(api.BadRequest, "alert %s is not a port scan by a workload", m.ID)
	case am.desired.Signing.Verifies():
		return api.Errorf(api.BadRequest, "changes must be signed; apply a signed policy that denies the workload's traffic")
	}

	now := am.now()
	request := alert.Response{Time: now, Text: "a user requested a quarantine", QuarantineUntil: now.Add(duration)}
	am.alerts.List.Respond(m.ID, alert.PortScan, request)
	return nil
}

// followRequests starts the quarantines that users have just requested for the local workloads of an alert.
func (am *Manager) followRequests(ctx context.Context, a alert.Alert) {
	if am.desired.Signing.Verifies() { // another member could forge a request
		return
	}
	now := am.now()
	for _, request := range a.Details.Responses {
		rule := config.Response{Do: config.DoQuarantine, For: min(request.QuarantineUntil.Sub(now), config.MaxResponse)}
		if rule.For > 0 && now.Sub(request.Time).Abs() <= respondWithin && request.Time.After(a.Details.Acked) {
			a.Last = request.Time // after the quarantine has ended, only a later request starts it again
			am.applyRule(ctx, &rule, &a)
		}
	}
}
