package dataplane

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/internal/node/store"
)

// CheckKernel probes the kernel and warns about missing features. If the kernel is unsupported, it leaves the reason
// beside the socket, where the installer and the command line find it after the daemon has exited.
func (dp *Manager) CheckKernel() error {
	file := api.UnsupportedFile(dp.cfg.Socket)
	warnings, err := firewall.CheckKernel()
	if errors.Is(err, firewall.ErrUnsupported) {
		return errors.Join(err, os.WriteFile(file, []byte(err.Error()+"\n"), 0o644))
	}
	for _, text := range warnings {
		dp.health.Warn("kernel: "+text, text)
	}
	return errors.Join(err, os.RemoveAll(file))
}

// heartbeatFile has the time at which a daemon was last watching the rules. It survives a crash.
func (dp *Manager) heartbeatFile() string { return dp.cfg.Socket + ".heartbeat" }

func (dp *Manager) writeHeartbeat() {
	if err := os.WriteFile(dp.heartbeatFile(), []byte(time.Now().Format(time.RFC3339)), 0o644); err != nil {
		dp.log.Warn("heartbeat not written", "err", err)
	}
}

// readHeartbeat returns the zero time if there is no valid heartbeat.
func (dp *Manager) readHeartbeat() time.Time {
	text, _ := os.ReadFile(dp.heartbeatFile())
	at, _ := time.Parse(time.RFC3339, string(text))
	return at
}

func possiblySince(t time.Time) string { return "possibly since " + t.UTC().Format(time.RFC3339) }

// alertMissingRules reports the tables that disappeared while no daemon was running.
func (w *workload) alertMissingRules(ns *firewall.Namespace, spec firewall.Spec) {
	missing := ns.Missing()
	if !w.adopted || len(missing) == 0 {
		return
	}
	since := slices.MaxFunc([]time.Time{w.dp.lastHeartbeat, w.Record().Since}, time.Time.Compare)
	t := alert.Tampering{
		Time: w.dp.now(), Table: missing[0],
		What:   fmt.Sprintf("rules were missing (table %s) when the daemon started", strings.Join(missing, ", ")),
		Why:    "policy was not fully enforced, " + possiblySince(since),
		Advice: "keep the holder running while bulkheadd is down, and check whether a program flushed the ruleset",
	}
	if !spec.Enforces() {
		t.Severity, t.Why = alert.Low, "connections were not recorded, "+possiblySince(since)
	}
	w.alert(t)
}

// alertDrift reports rules that changed or disappeared while the daemon was running.
func (w *workload) alertDrift(at time.Time, drift *firewall.Drift) {
	w.alert(alert.Tampering{Time: at, What: drift.Error(), Why: "they differed " + possiblySince(drift.Since),
		Table: "inet " + firewall.TableName, Advice: adviceDrift})
}

// checkGuards starts an early sweep of the workloads whose guard another program deleted.
func (dp *Manager) checkGuards() {
	hosts, err := dp.hostGuards.Deleted()
	if err != nil || len(hosts) == 0 { // after an error, the next call tries again
		return
	}
	for _, w := range dp.all() {
		if slices.ContainsFunc(w.Record().Interfaces, func(i store.Interface) bool { return slices.Contains(hosts, i.Host) }) {
			select {
			case w.rounds <- roundSweep:
			default:
			}
		}
	}
}
