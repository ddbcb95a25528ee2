package cluster

import (
	"log/slog"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/node/detect/alerting"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/health"
)

// reporter has the services through which a Member and its parts report problems.
type reporter struct {
	node   string // this node
	now    func() time.Time
	log    *slog.Logger
	health *health.Status
	alerts *alerting.Pipeline
}

// clusterAlarm raises an alert for a misbehaving member.
func (r reporter) clusterAlarm(a gossip.Alarm) { r.alerts.Send(r.alertOf(a)) }

func (r reporter) alertOf(a gossip.Alarm) alert.Alert {
	mistaken := a.Kind == gossip.AlarmNameClash || a.Kind == gossip.AlarmImpostor || a.Kind == gossip.AlarmFull
	misconduct := alert.Misconduct{Time: r.now(), Other: a.Node, What: a.What, Count: uint64(a.More) + 1, Mistaken: mistaken}
	return misconduct.Alert(r.node)
}
