package dataplane

import (
	"errors"
	"os"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/internal/files/downtime"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/monitor"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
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
		dp.health.SetWarning("kernel: "+text, api.Warning{Text: text, Kind: api.WarningKernel})
	}
	return errors.Join(err, os.RemoveAll(file))
}

// KernelNotes names the missing features of the kernel that only some workloads need.
func (dp *Manager) KernelNotes() []string { return firewall.KernelNotes() }

// writeHeartbeat records that a daemon is watching the rules. The record survives a crash.
func (dp *Manager) writeHeartbeat() {
	if err := downtime.Files(dp.cfg.Socket).Beat(time.Now()); err != nil {
		dp.log.Warn("heartbeat not written", "err", err)
	}
}

// readHeartbeat returns the zero time if there is no valid heartbeat.
func (dp *Manager) readHeartbeat() time.Time { return downtime.Files(dp.cfg.Socket).LastBeat() }

// checkGuards starts an early sweep of the workloads whose guard another program deleted.
func (dp *Manager) checkGuards() {
	hosts, err := dp.hostGuards.Deleted()
	if err != nil || len(hosts) == 0 { // after an error, the next call tries again
		return
	}
	for _, w := range dp.all() {
		if slices.ContainsFunc(w.Record().Interfaces, func(i store.Interface) bool { return slices.Contains(hosts, i.Host) }) {
			select {
			case w.rounds <- monitor.Sweep:
			default: // a round is queued already
			}
		}
	}
}
