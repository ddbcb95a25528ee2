package delivery

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/alert/sink"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/roottest"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
)

// hook is a webhook server that can be down.
type hook struct {
	*httptest.Server
	mu   sync.Mutex
	down bool
	got  []string // alerts' IDs
}

func (h *hook) setDown(down bool) { h.mu.Lock(); h.down = down; h.mu.Unlock() }

func (h *hook) has(t *testing.T, want ...string) {
	t.Helper()
	wait.For(t, "alerts", func() error {
		h.mu.Lock()
		defer h.mu.Unlock()
		if !slices.Equal(h.got, want) {
			return fmt.Errorf("%q, want %q", h.got, want)
		}
		return nil
	})
}

func newHook(t *testing.T) *hook {
	h := &hook{}
	h.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h.mu.Lock()
		defer h.mu.Unlock()
		if h.down {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		var a alert.Alert
		body, _ := io.ReadAll(r.Body)
		if err := json.Unmarshal(body, &a); err != nil {
			t.Error(err)
		}
		if a.ID == "bad" {
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		h.got = append(h.got, a.ID)
	}))
	t.Cleanup(h.Close)
	return h
}

// sending is a daemon that only delivers alerts, from a store in dir. stop ends it as a restart would.
func sending(t *testing.T, dir string, urls ...string) (d *Sinks, stop func()) {
	t.Helper()
	return sendingAs(t, sink.Webhook, dir, urls...)
}

func sendingAs(t *testing.T, kind, dir string, urls ...string) (d *Sinks, stop func()) {
	t.Helper()
	cfg := config.Default()
	for _, u := range urls {
		cfg.Sinks = append(cfg.Sinks, sink.Config{Kind: kind, URL: u, Format: sink.FormatAlert, Severity: alert.Medium})
	}
	d = New(env.Env{Config: &cfg, Log: slog.New(slog.DiscardHandler), Now: time.Now})
	var err error
	if d.store, err = store.Open(dir); err != nil {
		t.Fatal(err)
	}
	end, err := d.startSinks()
	if err != nil {
		t.Fatal(err)
	}
	stop = sync.OnceFunc(func() { end(); d.store.Close() })
	t.Cleanup(stop)
	return d, stop
}

func (d *Sinks) sendAlerts(t *testing.T, ids ...string) {
	t.Helper()
	for _, id := range ids {
		a := alert.Alert{ID: id, Kind: alert.DeniedBy, Severity: alert.High}
		if id == "low" {
			a.Severity = alert.Low
		}
		if err := d.Send(a); err != nil {
			t.Fatal(err)
		}
	}
}

// TestSinkDown: what a receiver misses waits on disk, also through a restart, and comes in order; the others
// do not wait for it.
func TestSinkDown(t *testing.T) {
	dir, here, down := t.TempDir(), newHook(t), newHook(t)
	down.setDown(true)
	d, stop := sending(t, dir, here.URL, down.URL)
	d.sendAlerts(t, "a", "b", "low", "c")
	here.has(t, "a", "b", "c")
	wait.For(t, "warning", func() error {
		if w := d.Warnings(); len(w) != 1 || !strings.HasPrefix(w[0], "4 alerts cannot be delivered to webhook 127.0.0.1:") ||
			!strings.HasSuffix(w[0], "the receiver returned 503 Service Unavailable: ; they are queued on disk") {
			return fmt.Errorf("%q", w)
		}
		return nil
	})
	stop()
	down.setDown(false)
	d, stop = sending(t, dir, here.URL, down.URL)
	down.has(t, "a", "b", "c")
	d.sendAlerts(t, "d", "bad", "e")
	down.has(t, "a", "b", "c", "d", "e")
	here.has(t, "a", "b", "c", "d", "e")
	stop()
	if w := d.Warnings(); len(w) != 2 || !strings.HasPrefix(w[0], "1 alert was rejected by webhook") {
		t.Errorf("%q", w)
	}

	fresh := newHook(t)
	d, _ = sending(t, dir, fresh.URL)
	d.sendAlerts(t, "f")
	fresh.has(t, "f") // a new sink receives only new alerts
}

// TestSinkOnFullDisk verifies that an alert that cannot be stored is still sent, and is kept in memory for a sink that
// is down.
func TestSinkOnFullDisk(t *testing.T) {
	roottest.Need(t)
	dir, here, down := t.TempDir(), newHook(t), newHook(t)
	down.setDown(true)
	if err := unix.Mount("none", dir, "tmpfs", 0, "size=256k"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) })
	d, _ := sending(t, dir, here.URL, down.URL)
	filler, err := os.Create(filepath.Join(dir, "filler"))
	for err == nil {
		_, err = filler.Write(make([]byte, 4096))
	}
	filler.Close()
	long := strings.Repeat("x", 20<<10) // more than what bbolt has freed and uses again
	ids := []string{"a", "b", "c", "d", "e", "f", "g", "h"}
	for _, id := range ids {
		if err := d.Send(alert.Alert{ID: id, Severity: alert.High, Reason: long}); err != nil {
			t.Fatal(err)
		}
	}
	here.has(t, ids...)
	if err := store.PutValue(d.store, store.Volumes, strings.Repeat(long, len(ids))); err == nil {
		t.Error("the disk is not full")
	}
	if err := os.Remove(filler.Name()); err != nil {
		t.Fatal(err)
	}
	d.sendAlerts(t, "i")
	down.setDown(false)
	down.has(t, append(ids, "i")...)
	here.has(t, append(ids, "i")...)
}

// TestSinkOverflow: beyond the bound the oldest goes, and is counted.
func TestSinkOverflow(t *testing.T) {
	down := newHook(t)
	down.setDown(true)
	d, stop := sending(t, t.TempDir(), down.URL)
	d.queue.Limit = 3
	d.sendAlerts(t, "a")
	wait.For(t, "the first one refused", func() error {
		if d.all[0].failure.Load() == nil {
			return errors.New("no delivery has failed")
		}
		return nil
	})
	d.sendAlerts(t, "b", "c", "d", "e")
	if waits, lost := d.queue.Backlog(d.all[0].key); waits != 3 || lost != 2 {
		t.Errorf("%d wait, %d lost; want 3 and 2", waits, lost)
	}
	down.setDown(false)
	routine.Wake(d.all[0].again) // do not wait for the next try
	down.has(t, "c", "d", "e")
	stop()
	if w := d.Warnings(); len(w) != 1 || !strings.HasPrefix(w[0], "2 alerts were lost for webhook") {
		t.Errorf("%q", w)
	}
}
