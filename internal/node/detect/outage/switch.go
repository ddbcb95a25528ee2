package outage

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/files/downtime"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/uninstall"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/auditing"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// withoutDaemon is the origin of such a use of the switch in the audit log, and its message in the policy history.
const withoutDaemon = "without the daemon"

// Open reads what happened while the daemon was down. Call it as soon as the daemon owns its socket.
func (m *Monitor) Open() {
	m.switchMu.Lock()
	defer m.switchMu.Unlock()
	m.opened = true
	m.startedOpen, _ = m.hooks.StartsOpen()
	m.openGrace()
	m.lastBeat = m.files.LastBeat()
	m.request, _ = m.files.Request()
	if m.request.On != nil {
		m.excused.from = m.request.On.Time
		m.hooks.RulesRemoved(*m.request.Removal())
	}
	if m.request.Lift != nil {
		m.excused.until = m.request.Lift.Time
	}
	restoreErr := m.files.RestoreQuarantines(m.env.Config.StateDir) // before the settings, which show that a daemon has run
	if err := errors.Join(restoreErr, m.files.RemoveStale(), m.files.PutSettings(uninstall.SettingsOf(m.env.Config))); err != nil {
		m.env.Log.Warn("the emergency switch may not work without the daemon", "err", err)
	}
}

// Overtaken reports whether the switch was used without this daemon since its start. It must restart then, and change
// nothing more: the requests that waited for it are older than that use.
func (m *Monitor) Overtaken() bool {
	m.switchMu.Lock()
	defer m.switchMu.Unlock()
	r, found := m.files.Request()
	return m.opened && found && !r.Written.Equal(m.request.Written)
}

// ApplySwitch applies and records the uses of the switch that Open has found. Call it before any rules are compiled, and
// before the cluster's state is applied.
func (m *Monitor) ApplySwitch(ctx context.Context) {
	if o := m.request.On; o != nil {
		learn := api.ApplyRequest{Mode: policy.Learn.String(), Services: []string{desired.AllServices}}
		m.applyOrder(ctx, o, learn, &state.Switch{Since: o.Time, Who: o.Who})
	}
	if o := m.request.Lift; o != nil {
		m.applyOrder(ctx, o, api.ApplyRequest{Do: api.DoLift}, nil)
	}
}

// applyOrder applies a request on a single node. In a cluster it publishes sw with the time of the order instead, so that
// it cannot undo a later lift on another node.
func (m *Monitor) applyOrder(ctx context.Context, o *downtime.Order, r api.ApplyRequest, sw *state.Switch) {
	ctx = auditing.OnBehalf(ctx, auditing.Author{Who: o.Who, From: withoutDaemon})
	r.Message = withoutDaemon + ", at " + o.Time.UTC().Format(time.RFC3339)

	var err error
	switch settings := uninstall.SettingsOf(m.env.Config); {
	case settings.SignedOnly:
		err = errors.New("it has no signature (cluster.unsigned: refuse)")
	case settings.Clustered:
		err = m.hooks.Publish(desired.SwitchRecord(settings.Node, o.Time, sw))
	case sw != nil:
		err = m.desired.SwitchOnSince(ctx, r, o.Time)
	default:
		_, _, err = m.desired.Apply(ctx, r, func(*desired.Plan) error { return nil })
	}

	change := api.AuditChange{Name: "emergency switch", Before: "off", After: "on"}
	if sw == nil {
		change.Before, change.After = "on", "off"
	}
	change.After += " at " + o.Time.UTC().Format(time.RFC3339)
	if err != nil {
		m.env.Log.Error("the emergency switch that was used without the daemon is not applied", "err", err)
		change.After += "; not applied: " + err.Error()
	}
	m.env.Audit.Record(ctx, "emergency switch", change)
}

// Returned ends the downtime, and reports it. Call it when all workloads have their rules. Until then the request stays,
// so that a daemon that keeps crashing does not lose it. frozenSince is zero unless the watchdog has ended the previous one.
func (m *Monitor) Returned(frozenSince time.Time) {
	m.mirrorSwitch()
	m.beginQuarantines()
	if err := m.files.Finish(m.request); err != nil {
		m.env.Log.Error("the request of the emergency switch is not removed", "err", err)
	}
	if frozenSince.IsZero() {
		m.reportDowntime(m.lastBeat, m.request, m.startedOpen)
	} else { // a daemon that hangs only in part keeps writing its heartbeat
		since := ordered.Earlier(frozenSince, cmp.Or(m.lastBeat, frozenSince))
		m.reportDowntime(since, m.request, m.startedOpen, "it was frozen, so systemd restarted it")
	}
	m.standing.begin(m.env.Now())
	m.checkSwitch(m.request.On != nil)
}

// PlanApplied follows a change of modes. It is synchronous, so that containers need the daemon again when a lift returns.
func (m *Monitor) PlanApplied(p *desired.Plan) {
	m.mirrorSwitch()
	m.checkSwitch(!p.Remote && !p.Modes.Switch.Same(p.ModesBefore.Switch))
}

// period is a span of time. from is zero if there is none, and until is zero while it lasts.
type period struct{ from, until time.Time }

// UnderSwitch reports whether the emergency switch let containers start without rules at a recent time.
func (m *Monitor) UnderSwitch(at time.Time) bool {
	m.mirrorSwitch() // a switch that is not stored yet has no plan
	m.switchMu.Lock()
	defer m.switchMu.Unlock()
	p := m.excused
	return !p.from.IsZero() && !at.Before(p.from) && (p.until.IsZero() || at.Before(p.until))
}

// mirrorSwitch lets containers start without the daemon while the switch is on. A service with a mode that overrides the
// switch must not start open, and the plugin cannot tell services apart, so one such service ends that.
func (m *Monitor) mirrorSwitch() {
	m.switchMu.Lock()
	defer m.switchMu.Unlock()
	if !m.opened {
		return
	}
	e := m.desired.EmergencyRow()
	on := e != nil && e.Exceptions == 0
	switch lasts := !m.excused.from.IsZero() && m.excused.until.IsZero(); {
	case on && !lasts:
		m.excused = period{from: cmp.Or(e.Since, m.env.Now())}
	case !on && lasts && m.standing.hasBegun(): // until then, the request may not have been applied
		m.excused.until = m.env.Now()
	}
	if m.switchOn != nil && *m.switchOn == on {
		return
	}

	err := m.files.SetSwitch(on)
	m.env.Health.WarnIf("switch file", err != nil, "the CNI plugin does not know the state of the emergency switch: %v", err)
	if err == nil {
		m.switchOn = &on
	}
}
