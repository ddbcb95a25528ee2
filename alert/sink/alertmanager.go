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
	// firesFor is how long Alertmanager takes an alert for firing when it hears no more of it.
	firesFor = 5 * time.Minute
	// goesOnFor is how long after it happened last an alert is taken to go on.
	goesOnFor = 15 * time.Minute
	// maxPost is how many alerts one request carries.
	maxPost = 64
)

// alertmanagerSink speaks version 2 of Alertmanager's API. That forgets what it does not hear of, and what was
// firing when it was restarted: so what goes on is told again by Refresh, and what ended is resolved.
type alertmanagerSink struct {
	client poster
	firing map[string]*firing // by labels; those of the last Refresh and what was delivered since
}

type firing struct {
	model.Alert
	until time.Time // it fires till then at least, so that people are told of an old one that waited here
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
	next, ended := map[string]*firing{}, map[string]*firing{}
	known, became := map[string]bool{}, map[model.LabelValue]bool{} // by labels; by ID, what others may have become
	for i := range all {
		labels := alertOf(&all[i], now).Labels
		known[labels.String()], became[labels["id"]] = true, true
	}
	for key, f := range s.firing { // until something else is known
		f.EndsAt = now.Add(firesFor)
		if next[key] = f; !f.until.After(now) || !known[key] && became[f.Labels["id"]] {
			f.EndsAt = now
			ended[key] = f
			delete(next, key)
		}
	}
	for i := range all {
		a := &all[i]
		f := &firing{Alert: alertOf(a, now)}
		key := f.Labels.String()
		was := s.firing[key]
		switch {
		case a.Details != nil && (!a.Details.Acked.IsZero() || a.Details.Muted.After(now)): // somebody has taken care of it
			if was != nil {
				was.EndsAt = now
				ended[key] = was
				delete(next, key)
			}
		case now.Sub(a.Last) < goesOnFor:
			if was != nil {
				f.until = was.until
			}
			next[key] = f
			delete(ended, key)
		}
	}
	for part := range slices.Chunk(slices.AppendSeq(slices.Collect(maps.Values(ended)), maps.Values(next)), maxPost) {
		if err := s.send(ctx, part); err != nil {
			return err // all of it is told with the next
		}
	}
	s.firing = next
	return nil
}

func (s *alertmanagerSink) send(ctx context.Context, list []*firing) error {
	body, err := json.Marshal(list)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrRejected, err)
	}
	_, err = s.client.post(ctx, "application/json", body, nil)
	return err
}

// levels maps severities to the values that Alertmanager routes customarily match.
var levels = map[alert.Severity]string{alert.Low: "info", alert.Medium: "warning", alert.High: "warning", alert.Critical: "critical"}

// namespaceOf returns the namespace of the client, or else of the server.
func namespaceOf(a *alert.Alert) string {
	for _, name := range []string{a.Client.Service, a.Client.Workload, a.Server.Service, a.Server.Workload} {
		if namespace, _, found := strings.Cut(name, "/"); found && !strings.ContainsAny(namespace, ".:") { // not a CIDR block
			return namespace
		}
	}
	return ""
}

// alertOf is an alert with labels that are the same on every node, so that one cause is one alert.
func alertOf(a *alert.Alert, now time.Time) model.Alert {
	name := ""
	for _, word := range strings.Split(string(a.Kind), "-") {
		name += strings.ToUpper(word[:1]) + word[1:]
	}
	labels := model.LabelSet{"alertname": model.LabelValue("Bulkhead" + name), "severity": model.LabelValue(a.Severity), "id": model.LabelValue(a.ID)}
	for label, value := range map[model.LabelName]string{
		"service": a.Client.Service, "technique": a.Technique, "namespace": namespaceOf(a), "level": levels[a.Severity],
	} {
		if value != "" {
			labels[label] = model.LabelValue(strings.ToValidUTF8(value, "�"))
		}
	}
	notes := model.LabelSet{"summary": model.LabelValue(strings.ToValidUTF8(a.Reason, "�")), "node": model.LabelValue(a.Node),
		"runbook_url": "https://github.com/bulkhead-firewall/bulkhead/blob/main/docs/reference/alerts.md#kinds"}
	if a.Advice != "" {
		notes["description"] = model.LabelValue(strings.ToValidUTF8(a.Advice, "�"))
	}
	return model.Alert{Labels: labels, Annotations: notes, StartsAt: a.First, EndsAt: now.Add(firesFor)}
}

func (s *alertmanagerSink) Close() error {
	s.client.close()
	return nil
}
