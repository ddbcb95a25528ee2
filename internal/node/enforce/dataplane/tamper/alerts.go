package tamper

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/netsetup"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// alertEvent raises an alert for a foreign change, unless it is part of the usual setup of the service.
func (d *Detector) alertEvent(at Attachment, e firewall.Event, harmless bool) {
	t := alert.Tampering{
		Time:     e.Time,
		What:     e.What,
		Table:    e.Table,
		Process:  e.Process,
		PID:      e.PID,
		Harmless: harmless,
	}
	t.Why, t.Advice, t.Severity = classify(e, Guarded(at.Interfaces))
	if harmless {
		result, changes := d.checkSetup(at, e)
		t.Changes = changes
		switch result {
		case netsetup.Usual:
			return
		case netsetup.Learned:
			t.Severity = alert.Low
			t.Advice = "check that the service is meant to do this; it is in learn mode, so this now counts as usual"
		}
	}
	if e.PID == 0 && e.Process == "" {
		t.Process, t.PID, t.Others = d.node.senders.Find(d.scope.Record().NetNS, e.Port)
	}
	d.scope.AlertTampering(t)
}

// checkSetup compares a change with the learned setup of the service. A change by the host is always a deviation.
func (d *Detector) checkSetup(at Attachment, e firewall.Event) (netsetup.Result, []string) {
	self := d.scope.Identity()
	if self == nil || at.createdByHost(e.Index) {
		return netsetup.Deviation, nil
	}
	pod := netsetup.Pod{ID: self.ID, Service: self.Service, Started: d.scope.Record().Since}
	pod.Learning, pod.UnderSwitch = d.owner.Learning(self)
	return d.node.Setup.Check(pod, e)
}

// alertUnguarded raises one alert for each interface that cannot have a guard, unless the runtime made it. An
// interface that the runtime may still announce is checked again later.
func (d *Detector) alertUnguarded(limitations []firewall.Limitation) {
	decided := slices.DeleteFunc(slices.Clone(limitations), func(l firewall.Limitation) bool {
		at := d.owner.Attachment()
		found, discovered := at.Found[l.Unguarded]
		return discovered && at.undecided(found) && !slices.Contains(d.warned, l)
	})
	d.awaitsInterface = len(decided) < len(limitations)
	for _, l := range decided {
		if !slices.Contains(d.warned, l) && !d.isRuntimeInterface(l.Unguarded) {
			d.scope.AlertTampering(alert.Tampering{
				Time:     d.scope.Now(),
				What:     l.Text,
				Harmless: true,
				Severity: alert.Medium,
				Advice: "use a network whose interfaces are veth pairs (bridge, ptp), " +
					"or drop CAP_NET_RAW and CAP_NET_ADMIN in this workload",
			})
		}
	}
	d.warned = decided
}

// isRuntimeInterface reports whether the runtime made an interface.
func (d *Detector) isRuntimeInterface(name string) bool {
	at := d.owner.Attachment()
	hasName := func(i store.Interface) bool { return i.Name == name }
	return slices.Contains(at.Initial, name) || slices.ContainsFunc(at.Announced, hasName)
}

func possiblySince(t time.Time) string { return "possibly since " + t.UTC().Format(time.RFC3339) }

// AlertMissingRules reports the tables that disappeared while no daemon was running. The previous daemon last saw them
// at lastSeen.
func (d *Detector) AlertMissingRules(ns *firewall.Namespace, spec firewall.Spec, lastSeen time.Time) {
	missing := ns.Missing()
	if !d.owner.InheritsRules() || len(missing) == 0 {
		return
	}
	since := slices.MaxFunc([]time.Time{lastSeen, d.scope.Record().Since}, time.Time.Compare)
	t := alert.Tampering{
		Time: d.scope.Now(), Table: missing[0],
		What:   fmt.Sprintf("rules were missing (table %s) when the daemon started", strings.Join(missing, ", ")),
		Why:    "policy was not fully enforced, " + possiblySince(since),
		Advice: "keep the holder running while bulkheadd is down, and check whether a program flushed the ruleset",
	}
	if !spec.Enforces() {
		t.Severity = alert.Low
		t.Why = "connections were not recorded, " + possiblySince(since)
	}
	d.scope.AlertTampering(t)
}

// alertDrift reports rules that changed or disappeared while the daemon was running.
func (d *Detector) alertDrift(at time.Time, drift *firewall.Drift) {
	d.scope.AlertTampering(alert.Tampering{
		Time:   at,
		What:   drift.Error(),
		Why:    "they differed " + possiblySince(drift.Since),
		Table:  "inet " + firewall.TableName,
		Advice: "find the root process that changes nftables on this machine; a container cannot change these tables",
	})
}
