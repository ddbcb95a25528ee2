package sink

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/common/model"

	"github.com/bulkhead-firewall/bulkhead/alert"
)

const (
	// firesFor is how long Alertmanager considers an alert firing after its last update.
	firesFor = 5 * time.Minute
	// activeFor is how long an alert counts as active after its last event.
	activeFor = 15 * time.Minute
	// maxPost limits the alerts in one request.
	maxPost = 64
)

// alertmanagerSink uses version 2 of the Alertmanager API. Alertmanager expires alerts that are not sent again, and
// loses firing alerts when it restarts. Refresh therefore resends active alerts and resolves those that have ended.
type alertmanagerSink struct {
	poster
	firing map[string]*firing // by label set: the alerts of the last Refresh and those delivered since
}

// firing is an alert that Alertmanager has been told is firing.
type firing struct {
	model.Alert
	// until is the earliest time at which the alert may be resolved. Without it, an alert that was delivered long after its
	// last event would be resolved before Alertmanager has notified anyone.
	until time.Time
}

func (s *alertmanagerSink) Deliver(ctx context.Context, m *Message) error {
	now := time.Now()
	f := &firing{alertOf(&m.Alert, now), now.Add(firesFor)}
	if err := s.send(ctx, []*firing{f}); err != nil {
		return err
	}
	s.firing[f.Labels.String()] = f
	return nil
}

func (s *alertmanagerSink) Refresh(ctx context.Context, all []alert.Alert) error {
	now := time.Now()
	next, ended := s.renewOrResolve(all, now)
	for i := range all {
		a := &all[i]
		f := &firing{Alert: alertOf(a, now)}
		key := f.Labels.String()
		previous := s.firing[key]
		switch {
		case silenced(a, now):
			if previous != nil {
				previous.EndsAt = now
				ended[key] = previous
				delete(next, key)
			}
		case now.Sub(a.Last) < activeFor || isStanding(a):
			if previous != nil {
				f.until = previous.until
			}
			next[key] = f
			delete(ended, key)
		}
	}
	updates := slices.Collect(maps.Values(ended))
	updates = slices.AppendSeq(updates, maps.Values(next))
	for part := range slices.Chunk(updates, maxPost) {
		if err := s.send(ctx, part); err != nil {
			return err // the next Refresh sends everything again
		}
	}
	s.firing = next
	return nil
}

// renewOrResolve divides the firing alerts into those that continue and those that have expired or changed their labels.
func (s *alertmanagerSink) renewOrResolve(all []alert.Alert, now time.Time) (renewed, resolved map[string]*firing) {
	labelSets := map[string]bool{}
	ids := map[model.LabelValue]bool{} // an alert keeps its ID if its labels change
	for i := range all {
		labels := alertOf(&all[i], now).Labels
		labelSets[labels.String()] = true
		ids[labels["id"]] = true
	}
	renewed = map[string]*firing{}
	resolved = map[string]*firing{}
	for key, f := range s.firing {
		relabelled := !labelSets[key] && ids[f.Labels["id"]]
		if relabelled || !f.until.After(now) {
			f.EndsAt = now
			resolved[key] = f
		} else {
			f.EndsAt = now.Add(firesFor)
			renewed[key] = f
		}
	}
	return renewed, resolved
}

// isStanding reports whether an alert describes a state instead of events. The daemon acknowledges it when the state ends.
func isStanding(a *alert.Alert) bool {
	return a.Kind == alert.Emergency || a.Kind == alert.InvalidConfig
}

// silenced reports whether an alert is acknowledged or muted.
func silenced(a *alert.Alert, now time.Time) bool {
	d := a.Details
	return d != nil && (!d.Acked.IsZero() || d.Muted.After(now))
}

func (s *alertmanagerSink) send(ctx context.Context, list []*firing) error {
	body, err := json.Marshal(list)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrRejected, err)
	}
	_, err = s.post(ctx, "application/json", body, nil)
	return err
}

// levels maps severities to the values that Alertmanager routes customarily match.
var levels = map[alert.Severity]string{
	alert.Low:      "info",
	alert.Medium:   "warning",
	alert.High:     "warning",
	alert.Critical: "critical",
}

// namespaceOf returns the namespace of the client, or else of the server.
func namespaceOf(a *alert.Alert) string {
	for _, name := range []string{a.Client.Service, a.Client.Workload, a.Server.Service, a.Server.Workload} {
		if namespace, _, found := strings.Cut(name, "/"); found && !strings.ContainsAny(namespace, ".:") { // not a CIDR block
			return namespace
		}
	}
	return ""
}

// alertOf converts an alert. Its labels are the same on every node, so that Alertmanager deduplicates alerts with the
// same cause.
func alertOf(a *alert.Alert, now time.Time) model.Alert {
	name := ""
	for _, word := range strings.Split(string(a.Kind), "-") {
		name += strings.ToUpper(word[:1]) + word[1:]
	}
	labels := model.LabelSet{
		"alertname": model.LabelValue("Bulkhead" + name),
		"severity":  model.LabelValue(a.Severity),
		"id":        model.LabelValue(a.ID),
	}
	optional := map[model.LabelName]string{
		"service":   a.Client.Service,
		"technique": a.Technique,
		"namespace": namespaceOf(a),
		"level":     levels[a.Severity],
	}
	for label, value := range optional {
		if value != "" {
			labels[label] = model.LabelValue(strings.ToValidUTF8(value, "�"))
		}
	}
	notes := model.LabelSet{
		"summary":     model.LabelValue(strings.ToValidUTF8(a.Reason, "�")),
		"node":        model.LabelValue(a.Node),
		"runbook_url": "https://github.com/bulkhead-firewall/bulkhead/blob/main/docs/reference/alerts.md#kinds",
	}
	if a.Advice != "" {
		notes["description"] = model.LabelValue(strings.ToValidUTF8(a.Advice, "�"))
	}
	return model.Alert{Labels: labels, Annotations: notes, StartsAt: a.First, EndsAt: now.Add(firesFor)}
}
