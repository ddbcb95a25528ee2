package alerting

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
)

// quarantineWait limits how long a response waits for the rules of its quarantine.
const quarantineWait = 5 * time.Second

// ClientAlerts returns the alerts with an ID that are about its own client, the most severe first. It omits the other
// services of an incident, which may be victims.
func (am *Manager) ClientAlerts(id string) ([]alert.Alert, error) {
	list, err := am.Select(id, nil)
	if err != nil {
		return nil, err
	}
	own := slices.IndexFunc(list, func(a alert.Alert) bool { return ownID(&a) == id })
	client := list[max(own, 0)].Client.Service
	list = slices.DeleteFunc(list, func(a alert.Alert) bool { return a.Client.Service != client })
	for i := range list {
		if !list[0].Severity.AtLeast(list[i].Severity) {
			list[0], list[i] = list[i], list[0]
		}
	}
	return list, nil
}

// NoteQuarantine records the result of a user's quarantine in its alert.
func (am *Manager) NoteQuarantine(a *alert.Alert, text string) { am.recordResponse(a.ID, a.Kind, text) }

// endAcknowledgedQuarantines follows the acknowledgements that did not lift their quarantines themselves, such as those
// on a node of an earlier release.
func (am *Manager) endAcknowledgedQuarantines(ctx context.Context) {
	if !slices.ContainsFunc(am.desired.Snapshot().Ordered.List(), func(o state.QuarantineOrder) bool { return o.Alert != "" }) {
		return
	}
	list := am.alerts.List.List()
	am.desired.EndAlertQuarantines(ctx, func(o state.QuarantineOrder) bool {
		began := o.Since.Add(time.Millisecond) // Since is rounded down
		return slices.ContainsFunc(list, func(a alert.Alert) bool { return ownID(&a) == o.Alert && a.Details.Acked.After(began) })
	})
}

// liftedBy reports whether a response is a quarantine that a user has lifted, and names the user.
func (am *Manager) liftedBy(r *activeResponse) (who string, lifted bool) {
	w := am.index.View().Workload(r.Workload)
	if r.Do != config.DoQuarantine || w == nil {
		return "", false
	}
	return am.desired.QuarantineLifted(w, r.Began)
}

// awaitQuarantine waits for the rules of a workload, and returns why they do not cut it off, or "".
func (am *Manager) awaitQuarantine(ctx context.Context, w dataplane.Workload) string {
	ctx, cancel := context.WithTimeout(ctx, quarantineWait)
	defer cancel()
	am.dataplane.Sync(ctx, "quarantine")
	rules, _ := am.dataplane.Confirmed(w.ID())
	if !rules.Quarantined {
		return cmp.Or(rules.Problem, "its rules are not active yet")
	}
	return rules.Problem
}

// Nodes of earlier releases know no [state.QuarantineOrder]. They exchange a user's request in the alert, and the node of
// the workload treats it as a response rule for that alert.

// RequestQuarantine records an order in its alert, as such a request. until is zero for the longest time.
func (am *Manager) RequestQuarantine(a *alert.Alert, until time.Time) {
	now := am.now()
	until = cmp.Or(until, now.Add(config.MaxResponse))
	request := alert.Response{Time: now, Text: "a user requested a quarantine", QuarantineUntil: until, Ordered: true}
	am.alerts.List.Respond(a.ID, a.Kind, request)
}

// followRequests starts the quarantines that users have just requested for the local workloads of an alert.
func (am *Manager) followRequests(ctx context.Context, a alert.Alert) {
	if am.desired.Signing.Verifies() { // another member could forge a request
		return
	}
	now := am.now()
	for _, request := range a.Details.Responses {
		if request.Ordered { // this node applies the order instead
			continue
		}
		rule := config.Response{Do: config.DoQuarantine, For: min(request.QuarantineUntil.Sub(now), config.MaxResponse)}
		if rule.For > 0 && now.Sub(request.Time).Abs() <= respondWithin && request.Time.After(a.Details.Acked) {
			a.Last = request.Time // after the quarantine has ended, only a later request starts it again
			am.applyRule(ctx, &rule, &a)
		}
	}
}
