package store

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"go.etcd.io/bbolt"

	"github.com/bulkhead-firewall/bulkhead/internal/files/downtime"
)

// graceHost has the open store of a daemon that has confirmed the grace period.
type graceHost struct {
	*Store
	dir string
}

func newGraceHost(t *testing.T) graceHost {
	h := graceHost{new(Store), t.TempDir()}
	_, err := Recover(h.Store, h.dir, time.Now(), slog.New(slog.DiscardHandler))
	if err := errors.Join(err, h.setGrace(true)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { h.Close() })
	return h
}

func (h graceHost) path(name string) string { return filepath.Join(h.dir, name) }

func (h graceHost) setGrace(on bool) error {
	return downtime.Files(h.path("api.sock")).SetGrace(h.dir, on)
}

func (h graceHost) inGraceAfterReboot() bool {
	return downtime.Files(h.path("other.sock")).InGrace(h.dir)
}

func (h graceHost) commit() error { return h.PutLeft(Shutdown{}) }

func (h graceHost) commitShared() error {
	return h.updateShared("nothing", func(*bbolt.Tx) error { return nil })
}

// beQuiet lets an hour pass without a write.
func (h graceHost) beQuiet() error {
	past := time.Now().Add(-time.Hour)
	return errors.Join(os.Chtimes(h.path("grace"), past, past), os.Chtimes(h.path(FileName), past, past))
}

// losePower stops a transaction between the renewal and the commit.
func (h graceHost) losePower() error {
	tx, err := h.db.Begin(true)
	if err != nil {
		return err
	}
	return errors.Join(h.renewingGrace(func(*bbolt.Tx) error { return nil })(tx), tx.Rollback())
}

// commitAsEarlierRelease writes without a renewal.
func (h graceHost) commitAsEarlierRelease() error {
	return h.db.Update(func(*bbolt.Tx) error { return nil })
}

// confirmWithoutNumber writes the confirmation as v0.8 does.
func (h graceHost) confirmWithoutNumber() error {
	return os.WriteFile(h.path("grace"), []byte("Nothing is enforced, so containers may start without bulkheadd.\n"), 0o600)
}

func TestGraceAfterReboot(t *testing.T) {
	type host = graceHost
	type events = []func(host) error
	end := func(h host) error { return h.setGrace(false) }
	damage := func(h host) error { return os.WriteFile(h.path(FileName), make([]byte, 1<<16), 0o600) }
	for _, tt := range []struct {
		name   string
		events events
		want   bool
	}{
		{"no commit", nil, true},
		{"a quiet host shuts down", events{host.beQuiet, host.commit, host.commit, host.Close}, true},
		{"a quiet host crashes after its first commit", events{host.beQuiet, host.commit}, true},
		{"a crash after background writes", events{host.commit, host.beQuiet, host.commitShared}, true},
		{"a power failure during a commit", events{host.commit, host.beQuiet, host.losePower}, true},
		{"a commit after one that failed", events{host.losePower, host.beQuiet, host.commit}, true},
		{"a commit after the end", events{end, host.commit}, false},
		{"an immediate rollback", events{host.commit, host.commitAsEarlierRelease}, false},
		{"a rollback to a release that confirms", events{host.commit, host.confirmWithoutNumber, host.commitAsEarlierRelease}, true},
		{"a further rollback", events{host.confirmWithoutNumber, host.beQuiet, host.commitAsEarlierRelease}, false},
		{"a damaged store", events{host.Close, damage}, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			h := newGraceHost(t)
			for _, happen := range tt.events {
				if err := happen(h); err != nil {
					t.Fatal(err)
				}
			}
			if got := h.inGraceAfterReboot(); got != tt.want {
				t.Errorf("the grace period is %t, want %t", got, tt.want)
			}
		})
	}
}

func TestGraceBeginsDuringCommits(t *testing.T) {
	h := newGraceHost(t)
	for range 10 {
		errs := [3]error{h.setGrace(false)}
		var writer sync.WaitGroup
		writer.Go(func() { errs[1] = errors.Join(h.commit(), h.commit(), h.commit()) })
		errs[2] = h.setGrace(true)
		writer.Wait()
		if err := errors.Join(errs[:]...); err != nil || !h.inGraceAfterReboot() {
			t.Fatalf("the confirmation does not cover the store; error: %v", err)
		}
	}
}
