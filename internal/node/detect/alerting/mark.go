package alerting

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/program"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// MarkAlert acknowledges or mutes an alert, or learns its connections.
func (am *Manager) MarkAlert(ctx context.Context, m api.AlertMark) (api.AlertMarked, error) {
	if m.Ack || m.Preview {
		am.Reevaluate() // an acknowledgement often follows the change that allowed the alert
	}
	selectAlerts := am.Select
	if m.Learn {
		selectAlerts = am.SelectToAllow
	}
	list, err := selectAlerts(m.ID, m.Servers)
	if err != nil {
		return api.AlertMarked{}, err
	}
	if len(m.Message) > change.MaxMessage {
		return api.AlertMarked{}, api.Errorf(api.BadRequest, "message of %d bytes, limit %d", len(m.Message), change.MaxMessage)
	}

	if len(m.Listed) > 0 {
		if list, err = am.listed(m); err != nil {
			return api.AlertMarked{}, err
		}
	}
	out := api.AlertMarked{Alerts: len(list)}
	releases := am.Releases(m)
	if m.Preview {
		out.Releases = ifAny(releases)
		return out, nil
	}

	// Scripts acknowledge all listed alerts, so one that has to stay open is no error.
	if held := am.heldBy(list...); len(m.Listed) > 0 && len(held) > 0 {
		m.Ack = false
		out.StaysOpen = fmt.Sprintf("that would end the quarantine of %s; to do so: %s", am.NamesOf(held), command.AckAlert(m.ID))
	}
	if m.Ack && am.desired.Snapshot().Emergency() && slices.ContainsFunc(list, isOpenEmergency) {
		m.Ack = false
		out.StaysOpen = "the emergency switch is on; mute the alert for a while, or lift the switch: " + command.Lift().String()
	}

	if m.Learn {
		am.learnAlerts(ctx, m.Change, list)
	}
	if m.Mute != nil {
		am.alerts.List.Mute(m.ID, *m.Mute)
	}
	m.Ack = m.Ack && am.coversAll(m) // an alert stays open while it has other subjects
	m.Ack = m.Ack && !(m.Learn && am.stillDenied(list))
	if m.Ack {
		am.acknowledge(ctx, m, list)
		out.Releases = ifAny(releases)
	}
	am.delivery.Refresh()
	am.audit.Record(ctx, "mark alert", api.AuditChange{Name: "alert " + m.ID, After: markText(m, out)})
	return out, nil
}

func ifAny(list []api.QuarantinedWorkload) *[]api.QuarantinedWorkload {
	if len(list) == 0 {
		return nil
	}
	return &list
}

// listed returns the alerts that a mark names in its field Listed.
func (am *Manager) listed(m api.AlertMark) (out []alert.Alert, _ error) {
	if !m.Ack || m.Learn || m.Mute != nil || len(m.Servers) > 0 {
		return nil, api.Errorf(api.BadRequest, "alert %s: listed alerts can only be acknowledged as a whole", m.ID)
	}
	byKind := map[string][]alert.Alert{}
	for _, l := range m.Listed {
		if _, read := byKind[l.Kind]; !read {
			byKind[l.Kind] = am.alerts.List.ListOfKind(alert.Kind(l.Kind), nil)
		}
		for _, a := range byKind[l.Kind] {
			if hasID(&a, m.ID) && a.First.Equal(l.First) {
				out = append(out, a)
			}
		}
	}
	if len(out) == 0 {
		return nil, api.Errorf(api.Conflict, "alert %s has changed since it was listed; run the command again", m.ID)
	}
	return out, nil
}

// acknowledge closes the alerts of a mark, and ends their quarantines.
func (am *Manager) acknowledge(ctx context.Context, m api.AlertMark, list []alert.Alert) {
	if isDecision := m.Learn || len(m.Servers) > 0; !isDecision { // a decision is recorded in the edges already
		am.acknowledgeCalls(ctx, list)
	}
	if len(m.Listed) > 0 {
		for i := range list {
			am.alerts.List.AckListed(&list[i])
		}
		return
	}
	am.alerts.List.Ack(m.ID)
	am.desired.EndAlertQuarantines(ctx, func(o state.QuarantineOrder) bool { return endsWith(o, m.ID, list) })
}

func isOpenEmergency(a alert.Alert) bool {
	return a.Kind == alert.Emergency && a.Details.Acked.IsZero()
}

// OfKind returns the retained alerts of all nodes that have a kind, without the advice that only this node can give.
func (am *Manager) OfKind(kind alert.Kind) []alert.Alert { return am.alerts.List.ListOfKind(kind, nil) }

// Close acknowledges an alert whose cause has ended, and notifies the sinks that follow such changes. An alert
// with a quarantine stays open.
func (am *Manager) Close(id string) {
	if list, _ := am.Select(id, nil); len(am.heldBy(list...)) > 0 {
		return
	}
	am.alerts.List.Ack(id)
	am.delivery.Refresh()
}

// End is like [alert.Folder.End], and notifies the sinks that follow such changes.
func (am *Manager) End(id, reason, advice string) {
	am.alerts.List.End(id, reason, advice)
	am.delivery.Refresh()
}

func markText(m api.AlertMark, result api.AlertMarked) string {
	var out []string
	if m.Learn {
		out = append(out, "learned")
	}
	if m.Quarantine != "" {
		out = append(out, "quarantine for "+m.Quarantine)
	}
	if m.Mute != nil {
		out = append(out, "muted until "+m.Mute.UTC().Format(time.RFC3339))
	}
	if m.Ack {
		out = append(out, "acknowledged")
	}
	if result.StaysOpen != "" {
		out = append(out, "seen, but stays open")
	}
	text := strings.Join(out, ", ")
	if m.Message != "" {
		text += ": " + m.Message
	}
	return text
}

// coversAll reports whether a mark leaves no subject of its alerts open.
func (am *Manager) coversAll(m api.AlertMark) bool {
	if len(m.Servers) == 0 {
		return true
	}
	all, _ := am.Select(m.ID, nil)
	for _, a := range all {
		if passesNow(&a) {
			continue
		}
		selected := a.Only(m.Servers...)
		covered := selected.Subjects()
		for _, subject := range a.Subjects() {
			if !slices.Contains(covered, subject) {
				return false
			}
		}
	}
	return true
}

// stillDenied reports whether policy denies a connection of the alerts. Accepting it must then not close them.
func (am *Manager) stillDenied(list []alert.Alert) bool {
	s := am.desired.Snapshot().WithoutQuarantines()
	decide := s.World().Judge
	for i := range list {
		for _, e := range EdgesOf(&list[i]) {
			if c, known := representative(s, &list[i], e); known && decide(c).Verdict != policy.Allow {
				return true
			}
		}
	}
	return false
}

// passesNow reports whether an alert has connections, and all of them are allowed by now.
func passesNow(a *alert.Alert) bool {
	edges := EdgesOf(a)
	return len(edges) > 0 && !slices.ContainsFunc(edges, func(e alert.Edge) bool { return e.Passed.IsZero() })
}

// learnAlerts accepts the changes and edges of alerts, so that baselines and generated policies include them.
func (am *Manager) learnAlerts(ctx context.Context, change uint64, list []alert.Alert) {
	known := am.observer.AllEdges().Edges()
	var accepted []flow.Key
	for _, a := range list {
		if slices.Contains(a.Details.Changes, program.Usual) {
			am.setup.DecidePrograms(a.Client.Service, true, am.desired.Identify(change).ID)
		} else if len(a.Details.Changes) > 0 {
			am.setup.Accept(a.Client.Service, a.Details.Changes)
		}
		for _, e := range EdgesOf(&a) {
			if learned := edgeOfAlert(known, &a, e); learned != nil && am.acceptable(learned, e) {
				accepted = append(accepted, learned.Key)
			}
		}
	}
	am.observer.Accept(ctx, change, accepted)
}

// acceptable reports whether accepting a learned edge generates a rule for the alert's connection and no broader one.
func (am *Manager) acceptable(learned *flow.Edge, e alert.Edge) bool {
	for _, end := range []flow.End{learned.Client, learned.Server} {
		if e.Verdict != policy.Allow && end == (flow.End{}) {
			return false // the edge stands for any outside host
		}
		if end.Addr.IsValid() && am.index.LastOwner(end.Addr, e.Last) != nil {
			return false // the address belonged to a workload
		}
	}
	return true
}

// AckDecided acknowledges the learning alerts of a client after all of its held edges have been decided. An alert with a
// quarantine stays open.
func (am *Manager) AckDecided(client string) {
	known := am.observer.AllEdges().Edges()
	for i := range known {
		if known[i].Waits() && known[i].Client.String() == client {
			return
		}
	}
	for _, a := range am.alerts.List.List() {
		if a.Kind == alert.NewEdge && a.Client.Service == client && a.Details.Acked.IsZero() && len(am.heldBy(a)) == 0 {
			am.alerts.List.AckIf(a.ID, func(a *alert.Alert) bool { return a.Kind == alert.NewEdge && allDecided(known, a) })
		}
	}
	am.delivery.Refresh()
}

// allDecided reports whether every edge of an alert has a review decision.
func allDecided(known []flow.Edge, a *alert.Alert) bool {
	for _, e := range a.Details.Edges {
		learned := edgeOfAlert(known, a, e)
		if learned == nil || learned.Decision.At.IsZero() {
			return false
		}
		if e.OnlyProgram() && learned.Decision.At.Before(e.First) { // whoever decided did not know of the program
			return false
		}
	}
	return true
}
