package uninstall

import (
	"context"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// daemonSetEnd limits how long a holder that is deleted first, and has no standby, waits for the deletion of the daemons'
// DaemonSet. It leaves time to clean up within the holder's 60 seconds.
const daemonSetEnd = 30 * time.Second

// A duty passes the cleanup of a node to the last of its cleanup processes, because the two DaemonSets can be deleted in
// either order. Each process has a shared lock on one directory while it watches. It releases the lock before it looks for
// others, so two processes never rely on each other.
type duty struct{ dir *os.File }

// daemonSet is the part of [live.Removal] that a duty needs.
type daemonSet interface {
	Removed(context.Context) (bool, error)
}

func openDuty(dir string) (duty, error) {
	f, err := os.Open(dir)
	return duty{f}, err
}

func (d duty) close() { d.dir.Close() }

func (d duty) lock(how int) error { return unix.Flock(int(d.dir.Fd()), how) }

// take makes the other processes rely on this one.
func (d duty) take() error {
	if err := d.lock(unix.LOCK_SH); err != nil {
		return fmt.Errorf("lock %s: %w", d.dir.Name(), err)
	}
	return nil
}

// pass gives up the duty, and reports whether another process has it.
func (d duty) pass() bool {
	_ = d.lock(unix.LOCK_UN) // it cannot fail for an open file
	err := d.lock(unix.LOCK_EX | unix.LOCK_NB)
	_ = d.lock(unix.LOCK_UN)
	return err != nil
}

// endStandby reports whether the process in the daemon's terminating pod must clean up.
func (d duty) endStandby(ctx context.Context, daemons daemonSet) (bool, error) {
	if d.pass() {
		return false, nil
	}
	return daemons.Removed(ctx)
}

// endHolder reports whether the process in the holder's terminating pod must clean up.
func (d duty) endHolder(ctx context.Context, daemons, holders daemonSet) (bool, error) {
	if removed, _ := daemons.Removed(ctx); removed { // an error recurs below
		return true, nil
	}

	// The daemon's pod may be missing, as after a failed upgrade. Then nothing is left to clean up after this process.
	deadline := time.Now()
	if !d.pass() {
		if deleted, err := holders.Removed(ctx); deleted || err != nil {
			deadline = deadline.Add(daemonSetEnd)
		}
	}

	// This asks at least once more, because the standby may have relied on this process since the first query.
	for {
		isLastQuery := d.pass() || !time.Now().Before(deadline)
		if removed, err := daemons.Removed(ctx); removed || isLastQuery {
			return removed, err
		}
		time.Sleep(time.Second)
	}
}
