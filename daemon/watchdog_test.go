package daemon

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
)

func TestWatchdogIsFedOnlyByTheCheck(t *testing.T) {
	const timeout = 75 * time.Second
	for name, tt := range map[string]struct {
		timeout, check time.Duration
		started        bool
		want           []string
	}{
		"no watchdog":     {0, 0, false, nil},
		"running":         {timeout, 0, true, []string{"WATCHDOG=1"}},
		"slow":            {timeout, time.Minute, true, []string{"WATCHDOG=1"}},
		"starting":        {timeout, 0, false, []string{"EXTEND_TIMEOUT_USEC=75000000", "WATCHDOG=1"}},
		"hung":            {timeout, time.Hour, true, nil},
		"hung in a start": {timeout, time.Hour, false, nil},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
			defer cancel()

			// Like systemd, the test ignores all that follows a pause as long as the timeout.
			var got []string
			last := time.Now()
			w := &watchdog{timeout: tt.timeout, check: func() int { time.Sleep(tt.check); return 0 }}
			w.notify = func(state string) {
				if time.Since(last) < timeout {
					got, last = append(got, state), time.Now()
				}
			}
			w.started.Store(tt.started)
			w.feed(ctx)

			slices.Sort(got)
			if got = slices.Compact(got); !slices.Equal(got, tt.want) || len(got) > 0 && time.Since(last) >= timeout {
				t.Errorf("%s: got %q until %v before the end, want %q until the end", name, got, time.Since(last), tt.want)
			}
		})
	}
}

func TestStartIsNotExtendedForever(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 2*maxStart)
		defer cancel()
		began, extended := time.Now(), time.Duration(0)
		w := &watchdog{timeout: time.Minute, check: func() int { return 0 }, notify: func(state string) {
			if strings.HasPrefix(state, "EXTEND_TIMEOUT_USEC=") {
				extended = time.Since(began)
			}
		}}
		if w.feed(ctx); extended < maxStart-time.Minute || extended > maxStart {
			t.Errorf("the last extension came after %v, want about %v", extended, maxStart)
		}
	})
}

// TestAbortedDaemonIsReported does what systemd does with the shipped unit when the watchdog fires.
func TestAbortedDaemonIsReported(t *testing.T) {
	t.Parallel()
	unit := unitKeys(t, "bulkheadd.service")
	timeout, err := time.ParseDuration(unit["WatchdogSec"] + "s")
	abort, abortErr := time.ParseDuration(unit["TimeoutAbortSec"] + "s")
	if err != nil || abortErr != nil || timeout < time.Minute || timeout+abort > 90*time.Second {
		t.Fatalf("the unit must wait as long as the chart, and leave time for a start within two minutes: %v", unit)
	}

	n := newNode(t)
	runtimeDir := "RUNTIME_DIRECTORY=" + n.dir
	stopPost := func(result string) {
		script := strings.TrimPrefix(strings.ReplaceAll(unit["ExecStopPost"], "$$", "$"), "-")
		cmd := exec.Command("sh", "-c", script)
		cmd.Env = append(os.Environ(), runtimeDir, "SERVICE_RESULT="+result)
		n.must(cmd.Run())
	}
	n.within = []string{"env", runtimeDir}
	d := n.start()

	n.must(d.cmd.Process.Signal(syscall.SIGABRT))
	_ = d.ended() // it fails
	stopPost("watchdog")
	d = n.start()
	d.wantAlert(alert.DaemonDown, "the freeze", func(a alert.Alert) bool { return strings.Contains(a.Reason, "it was frozen") })

	stopPost("success")
	if _, err := os.Stat(filepath.Join(n.dir, firedFile)); !os.IsNotExist(err) {
		t.Errorf("the next start would report a freeze again: %v", err)
	}
}
