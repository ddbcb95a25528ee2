package alerting

import (
	"context"
	"encoding/json"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/feed"
)

// alertsOf lists the newest alerts of a kind. An empty kind matches all, and a zero limit means no limit.
func (am *Manager) alertsOf(kind string, limit int) []alert.Alert {
	untilByChange := map[string]string{}
	var changes []*lastChange
	for _, c := range am.recentChanges() {
		c = am.advisable(c)
		changes = append(changes, c)
		untilByChange[c.name] = c.until()
	}
	list := am.alerts.List.ListOfKind(alert.Kind(kind), untilByChange)
	if limit > 0 && limit < len(list) {
		list = list[len(list)-limit:]
	}

	for _, c := range changes {
		for i := range list {
			c.adviseUndo(&list[i])
		}
	}
	return list
}

// Alerts returns the retained alerts as JSON, newest last.
func (am *Manager) Alerts(_ context.Context, kind string, limit int) ([]json.RawMessage, error) {
	list := am.hooks.CheckDenials(am.alertsOf(kind, limit))
	out := make([]json.RawMessage, 0, len(list))
	for _, a := range list {
		raw, err := json.Marshal(a)
		if err != nil {
			return nil, err
		}
		out = append(out, raw)
	}
	return out, nil
}

// alertFollowers is a sink that streams alerts to API clients.
type alertFollowers struct{ feed.Followers[alert.Alert] }

func (f *alertFollowers) Send(a alert.Alert) error {
	f.Notify(a)
	return nil
}

// FollowAlerts sends up to limit past alerts and then each new one until ctx ends.
func (am *Manager) FollowAlerts(ctx context.Context, kind string, limit int, send func(json.RawMessage) error) error {
	past := func() []alert.Alert {
		if limit <= 0 {
			return nil
		}
		return am.hooks.CheckDenials(am.alertsOf(kind, limit))
	}
	filter := kindFilter{kind: alert.Kind(kind), list: func() []alert.Alert { return am.alertsOf(kind, 0) }}
	all := func(alert.Alert) bool { return true }
	return am.alertFollowers.Follow(ctx, past, all, func(notification alert.Alert) error {
		parts := filter.parts(notification)
		if kind != "" && notification.Kind != filter.kind { // they come from the list
			parts = am.hooks.CheckDenials(parts)
		}
		for _, a := range parts {
			raw, err := json.Marshal(a)
			if err != nil {
				return err
			}
			if err := send(raw); err != nil {
				return err
			}
		}
		return nil
	})
}
