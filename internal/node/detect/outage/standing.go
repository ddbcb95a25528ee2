package outage

import (
	"cmp"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

// closeWithin is how long the list is searched for an alert whose state has ended. Alerts are queued, so a short state can
// end before its alert is listed.
const closeWithin = time.Minute

// standing is the bookkeeping of alerts that stay open as long as a state lasts. Each occurrence of the state is an
// episode, so it has its own ID, which is the same on all nodes and after a restart.
type standing struct {
	begun atomic.Bool // the daemon has caught up with the cluster, so its state is current

	mu         sync.Mutex
	lastSwitch time.Time // when the switch was last seen on, or the daemon started
	raised     string    // the episode of the switch that this daemon has last raised
}

func (s *standing) begin(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastSwitch = now
	s.begun.Store(true)
}

func (s *standing) hasBegun() bool { return s.begun.Load() }

// checkSwitch keeps an alert open while the emergency switch is on. With gossip, only the node on which it was turned on
// (usedHere) and the cluster's reporter raise it.
func (m *Monitor) checkSwitch(usedHere bool) {
	s := &m.standing
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.hasBegun() {
		return
	}
	e := m.desired.EmergencyRow()
	if e == nil {
		if m.env.Now().Sub(s.lastSwitch) < closeWithin {
			m.closeOthers(alert.Emergency, "")
		}
		return
	}

	s.lastSwitch = m.env.Now()
	episode := "emergency switch of " + e.Since.UTC().Format(time.RFC3339Nano)
	listed := m.closeOthers(alert.Emergency, episode)
	queued := s.raised == episode
	if listed {
		s.raised = "" // raise it again if the list drops it
	}
	if listed || queued || m.env.Config.Cluster != nil && !usedHere && !m.isReporter() {
		return
	}

	s.raised = episode
	when := ""
	if !e.Since.IsZero() {
		when = " at " + e.Since.UTC().Format(time.RFC3339)
	}
	a := m.newAlert(alert.Emergency, alert.High)
	a.Reason = fmt.Sprintf("%s turned on the emergency switch%s: policies are not enforced", cmp.Or(e.Who, "an unknown user"), when)
	a.Details = &alert.Details{Episode: episode}
	a.Advice = "when the cause is fixed, lift it: " + a.Suggest(command.Lift(), advice.Enforce)
	m.env.Alerts.Send(a)
}

// ReportConfig raises an alert and a warning if the daemon has started with its last valid configuration, because the
// current one has the error invalid. It closes the alerts of earlier starts.
func (m *Monitor) ReportConfig(invalid error) {
	node := m.env.Config.Node
	episode := fmt.Sprintf("start of %s at %s", node, m.env.Now().UTC().Format(time.RFC3339Nano))
	m.closeOthers(alert.InvalidConfig, episode)
	if invalid == nil {
		return
	}

	a := m.newAlert(alert.InvalidConfig, alert.High)
	a.Reason = fmt.Sprintf("the daemon of %s runs with its last valid configuration, because the current one is invalid: %s",
		node, strings.ReplaceAll(invalid.Error(), "\n", "; "))
	a.Advice = "fix the file, check it with bulkheadd --check-config, and restart bulkheadd"
	a.Details = &alert.Details{Episode: episode}
	m.env.Alerts.Send(a)
	m.env.Health.SetWarning("config", api.Warning{Kind: api.WarningConfig, Text: a.Reason})
}

// closeOthers closes this node's open alerts of a kind, except that of the current episode. It reports whether any node has
// the latter. The alerts of other nodes stay, because they may be about a state that has not arrived here yet.
func (m *Monitor) closeOthers(kind alert.Kind, current string) (listed bool) {
	for _, a := range m.hooks.Alerts(kind) {
		switch {
		case a.Details.Episode == current:
			listed = true
		case a.Node == m.env.Config.Node && a.Details.Acked.IsZero():
			m.hooks.CloseAlert(a.ID)
		}
	}
	return listed
}
