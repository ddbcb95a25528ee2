package daemon

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	systemd "github.com/coreos/go-systemd/v22/daemon"

	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
)

const (
	// checksPerTimeout is the number of liveness checks within the watchdog's timeout. Any one of them suffices, so a
	// daemon may stall for nearly all of that time.
	checksPerTimeout = 10
	// maxStart limits a start. A part of it can hang while the check passes, and the unit holds back Docker until it ends.
	maxStart = 15 * time.Minute
	// firedFile is created in the unit's runtime directory when systemd has ended the daemon because of the watchdog.
	firedFile = "watchdog"
)

// watchdog tells systemd that the daemon passes its liveness check. See sd_notify(3).
type watchdog struct {
	timeout time.Duration // zero without systemd, or if the unit has no WatchdogSec
	check   func() int    // blocks if the daemon hangs
	notify  func(state string)
	started atomic.Bool // the start has ended, with or without success
}

// startWatchdog feeds the watchdog, if the unit has one, until ctx ends or stop is called.
func (d *Daemon) startWatchdog(ctx context.Context) (w *watchdog, stop func()) {
	timeout, err := systemd.SdWatchdogEnabled(false)
	if err != nil {
		d.log.Warn("the watchdog of the init system is not fed", "err", err)
	}
	w = &watchdog{timeout: timeout, check: d.node.Dataplane.CheckLiveness, notify: d.notify}

	ctx, cancel := context.WithCancel(ctx)
	var feeder sync.WaitGroup
	feeder.Go(func() { w.feed(ctx) })
	return w, func() {
		cancel()
		feeder.Wait()
	}
}

func (w *watchdog) feed(ctx context.Context) {
	for began := time.Now(); w.timeout > 0 && routine.Sleep(ctx, w.timeout/checksPerTimeout); {
		w.check()
		w.notify(systemd.SdNotifyWatchdog)

		// systemd arms the watchdog only when the daemon is ready. Until then, the timeout of the start takes its place.
		if !w.started.Load() && time.Since(began) < maxStart {
			w.notify(fmt.Sprintf("EXTEND_TIMEOUT_USEC=%d", w.timeout.Microseconds()))
		}
	}
}

// takeFreeze returns since when the previous daemon was frozen if the watchdog has ended it, and zero otherwise. It
// deletes that record.
func (w *watchdog) takeFreeze() time.Time {
	dir := os.Getenv("RUNTIME_DIRECTORY")
	if dir == "" {
		return time.Time{}
	}
	file := filepath.Join(dir, firedFile)
	info, err := os.Stat(file)
	if err != nil || os.Remove(file) != nil { // a record that stays would be reported at every start
		return time.Time{}
	}
	return info.ModTime().Add(-w.timeout)
}
