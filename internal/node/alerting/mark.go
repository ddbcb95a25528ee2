package alerting

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// MarkAlert acknowledges or mutes an alert, or learns its connections.
func (am *Manager) MarkAlert(ctx context.Context, m api.AlertMark) (api.AlertMarked, error) {
	list := am.ByID(m.ID)
	if len(list) == 0 {
		return api.AlertMarked{}, api.Errorf(api.NotFound, "alert %q: not known; list alerts with: bulkhead alerts", m.ID)
	}
	if len(m.Message) > change.MaxMessage {
		return api.AlertMarked{}, api.Errorf(api.BadRequest, "message of %d bytes, limit %d", len(m.Message), change.MaxMessage)
	}
	if err := ServersOfAlert(m.ID, m.Servers, list); err != nil {
		return api.AlertMarked{}, err
	}
	if m.Learn {
		am.learnAlerts(ctx, list, m.Servers)
	}
	for _, a := range list {
		others := func(e alert.Edge) bool { return !ToOneOf(m.Servers, e) }
		m.Ack = m.Ack && !slices.ContainsFunc(EdgesOf(&a), others)
	}
	if m.Mute != nil {
		am.alerts.List.Mute(m.ID, *m.Mute)
	}
	if m.Ack {
		am.Reevaluate() // who allows an alert acknowledges it next
		am.alerts.List.Ack(m.ID)
	}
	am.delivery.Refresh()
	am.audit.Record(ctx, "mark alert", api.AuditChange{Name: "alert " + m.ID, After: markText(m)})
	return api.AlertMarked{Alerts: len(list)}, nil
}

func markText(m api.AlertMark) string {
	var out []string
	if m.Learn {
		out = append(out, "learned")
	}
	if m.Mute != nil {
		out = append(out, "muted until "+m.Mute.UTC().Format(time.RFC3339))
	}
	if m.Ack {
		out = append(out, "acknowledged")
	}
	text := strings.Join(out, ", ")
	if m.Message != "" {
		text += ": " + m.Message
	}
	return text
}

// ByID lists the alerts with an ID, which may be that of one client within an incident.
func (am *Manager) ByID(id string) (out []alert.Alert) {
	if id == "" { // most alerts have no ClientID
		return nil
	}
	for _, a := range am.alerts.List.List() {
		if a.ID == id || a.Details.ClientID == id {
			out = append(out, a)
		}
	}
	return out
}

// learnAlerts adds the edges that no policy denies to the baselines, and accepts those that are held for review.
func (am *Manager) learnAlerts(ctx context.Context, list []alert.Alert, servers []string) {
	yes, known := am.observer.Decision(ctx, true), am.observer.AllEdges().Edges()
	for _, a := range list {
		if len(servers) == 0 && len(a.Details.Changes) > 0 {
			am.setup.Accept(a.Client.Service, a.Details.Changes)
		}
		for _, e := range EdgesOf(&a) {
			is := edgeOfAlert(known, &a, e)
			if is == nil || e.Verdict != policy.Allow || !ToOneOf(servers, e) {
				continue
			}
			am.observer.AcceptEdge(is, yes)
		}
	}
}

// AckDecided acknowledges the learning alerts of a client after all of its held edges have been decided.
func (am *Manager) AckDecided(client string) {
	known := am.observer.AllEdges().Edges()
	for i := range known {
		if known[i].Waits() && known[i].Client.String() == client {
			return
		}
	}
	for _, a := range am.alerts.List.List() {
		if a.Kind == alert.NewEdge && a.Client.Service == client && a.Details.Acked.IsZero() {
			am.alerts.List.AckIf(a.ID, func(a *alert.Alert) bool {
				return a.Kind == alert.NewEdge && !slices.ContainsFunc(a.Details.Edges, func(e alert.Edge) bool {
					is := edgeOfAlert(known, a, e)
					return is == nil || is.Decision.At.IsZero()
				})
			})
		}
	}
	am.delivery.Refresh()
}
