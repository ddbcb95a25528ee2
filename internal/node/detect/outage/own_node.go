package outage

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/files/downtime"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
)

const (
	// failingFor is how long a failed start counts without another attempt. The kubelet retries sooner.
	failingFor = time.Minute
	// maxNamed limits the containers that an alert names.
	maxNamed = 5
)

// FailingStarts returns the containers of this node that Bulkhead keeps from starting.
func (m *Monitor) FailingStarts() (out []api.FailingStart) {
	for _, s := range m.files.FailedStarts() {
		if time.Since(s.Last) < failingFor {
			out = append(out, api.FailingStart{Name: s.Name, Node: m.env.Config.Node, Attempts: s.Count, Last: s.Last, Cause: s.Cause})
		}
	}
	return out
}

func (m *Monitor) forgetFailedStarts() {
	for _, s := range m.files.FailedStarts() {
		if time.Since(s.Last) >= failingFor {
			m.files.NoteStart(s.Name, nil)
		}
	}
}

// reportDowntime raises an alert for the time since this node's daemon last worked, which is zero if it is unknown. A
// short downtime raises none, unless it had consequences, or the caller has facts about it.
func (m *Monitor) reportDowntime(since time.Time, request downtime.Request, startedOpen bool, facts ...string) {
	var refused []string
	attempts := 0
	for _, s := range m.files.FailedStarts() {
		refused = append(refused, s.Name)
		attempts += s.Count
		m.files.NoteStart(s.Name, nil)
	}
	if attempts > 0 {
		facts = append(facts, fmt.Sprintf("%s refused: %s", count.Of(attempts, "start was", "starts were"), count.List(refused, maxNamed)))
	}
	if o := request.Removal(); o != nil {
		facts = append(facts, fmt.Sprintf("%s removed all rules with the emergency switch at %s", o.Who, o.Time.UTC().Format(time.RFC3339)))
	}

	isLocal := func(w *identity.Workload) bool { return w.Local }
	long := !since.IsZero() && time.Since(since) >= reportAfter && slices.ContainsFunc(m.env.Index.View().Workloads, isLocal)
	if len(facts) == 0 && !long {
		return
	}

	if startedOpen && request.On == nil {
		facts = append(facts, "new containers could start, and have their rules now")
	}

	// The start is that of the last heartbeat, so it can be half a minute early.
	period := "until " + time.Now().UTC().Format(time.RFC3339)
	if !since.IsZero() {
		period = fmt.Sprintf("for up to %s, %s", time.Since(since).Round(time.Second), period)
	}
	a := m.newAlert(alert.DaemonDown, alert.Medium)
	a.Reason = strings.Join(append([]string{fmt.Sprintf("the daemon of %s was down %s", a.Node, period)}, facts...), "; ")
	a.Advice = "find the cause in the daemon's log"
	if attempts > 0 {
		a.Severity = alert.High
		a.Advice += ", and check that those containers run now"
	}
	if request.On != nil {
		a.Severity = alert.High
		if m.desired.Snapshot().Emergency() {
			a.Advice += "; to enforce again: " + a.Suggest(command.Lift(), advice.Enforce)
		}
	}
	m.env.Alerts.Send(a)
}
