// Package delivery writes alerts to the alert log and delivers them to the configured sinks, from a queue on disk.
package delivery

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/alert/sink"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
)

// Sinks runs one sender for each sink.
type Sinks struct {
	cfg   *config.Config
	log   *slog.Logger
	now   func() time.Time
	store *store.Store
	hooks Hooks

	file  alert.Sink        // the alert log; nil if none is configured
	queue *store.AlertQueue // nil if no sink is configured
	all   []*sender
}

// Hooks connect the sinks to the alert list.
type Hooks struct {
	Alerts       func() []alert.Alert              // returns the current alerts, for sinks that need them refreshed
	CheckDenials func([]alert.Alert) []alert.Alert // withdraws the advice to deny that would be refused
}

// New creates the Sinks. Call Connect before using it.
func New(e env.Env) *Sinks {
	return &Sinks{
		cfg:   e.Config,
		log:   e.Log,
		now:   e.Now,
		store: e.Store,
	}
}

// Connect sets the hooks.
func (d *Sinks) Connect(hooks Hooks) { d.hooks = hooks }

// Open opens the alert log and starts the senders. The returned function stops them and closes the log.
func (d *Sinks) Open() (stop func(), err error) {
	closeFile := func() {}
	if d.cfg.AlertLog != "" {
		if err := os.MkdirAll(filepath.Dir(d.cfg.AlertLog), 0o750); err != nil {
			return nil, err
		}
		file, err := alert.OpenFile(d.cfg.AlertLog, d.cfg.AlertLogSize<<20, 0)
		if err != nil {
			return nil, err
		}
		d.file = file
		closeFile = func() { _ = file.Close() }
	}
	if len(d.cfg.Sinks) == 0 {
		return closeFile, nil
	}
	stopSenders, err := d.startSinks()
	if err != nil {
		closeFile()
		return nil, err
	}
	return func() {
		stopSenders()
		closeFile()
	}, nil
}

// Send writes an alert to the alert log and queues it for the sinks.
func (d *Sinks) Send(a alert.Alert) (err error) {
	if d.file != nil {
		err = d.file.Send(a)
	}
	return errors.Join(err, d.enqueue(a))
}

// startSinks starts delivery and returns a function that stops it.
func (d *Sinks) startSinks() (func(), error) {
	perKind := map[string]int{}
	keys := []string{}
	for _, cfg := range d.cfg.Sinks {
		s, err := d.newSender(cfg)
		if err != nil {
			return nil, err
		}
		perKind[cfg.Kind]++
		if perKind[cfg.Kind] > 1 {
			s.name = fmt.Sprintf("%s-%d", cfg.Kind, perKind[cfg.Kind])
		}
		d.all = append(d.all, s)
		keys = append(keys, s.key)
	}
	var err error
	if d.queue, err = store.OpenAlertQueue(d.store, keys); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	stop := make(chan struct{})
	var running sync.WaitGroup
	for _, s := range d.all {
		running.Go(func() { s.run(ctx, stop) })
	}
	return func() {
		close(stop)
		limit := time.AfterFunc(lastDeliveries, cancel)
		running.Wait()
		limit.Stop()
		cancel()
	}, nil
}

func (d *Sinks) newSender(cfg sink.Config) (*sender, error) {
	out, err := sink.Open(cfg)
	if err != nil {
		return nil, err
	}
	sum := sha256.Sum256([]byte(cfg.Kind + " " + cfg.URL))
	return &sender{
		Sink:       out,
		d:          d,
		cfg:        cfg,
		name:       cfg.Kind,
		key:        hex.EncodeToString(sum[:8]),
		pending:    make(chan struct{}, 1),
		again:      make(chan struct{}, 1),
		sent:       map[finding]bool{},
		overtaking: overtaking{done: map[uint64]bool{}},
	}, nil
}

// enqueue puts an alert in the queue.
func (d *Sinks) enqueue(a alert.Alert) error {
	if d.queue == nil {
		return nil
	}
	if err := d.queue.Add(&a); err != nil {
		return err
	}
	for _, s := range d.all {
		routine.Wake(s.pending)
	}
	return nil
}

// Refresh resends the current alerts to sinks that need it, after an acknowledgement or a mute.
func (d *Sinks) Refresh() {
	for _, s := range d.all {
		routine.Wake(s.again)
	}
}

// Warnings returns the delivery problems for the status.
func (d *Sinks) Warnings() (out []string) {
	for _, s := range d.all {
		queued, lost := s.backlog()
		receiver := s.cfg.Kind + " " + s.cfg.Host()
		if f := s.failure.Load(); f != nil {
			out = append(out, fmt.Sprintf("%s cannot be delivered to %s since %s: %v; they are queued on disk",
				count.Of(queued, "alert", "alerts"), receiver, f.since.Format("15:04 MST"), f.err))
		}
		if err := s.refreshErr.Load(); err != nil {
			out = append(out, fmt.Sprintf("ongoing alerts cannot be refreshed at %s, which may resolve them: %v", receiver, *err))
		}
		if lost > 0 {
			out = append(out, fmt.Sprintf("%s lost for %s: the queue on disk was full",
				count.Of(lost, "alert was", "alerts were"), receiver))
		}
		if n := s.rejected.Load(); n > 0 {
			out = append(out, fmt.Sprintf("%s rejected by %s; see the daemon's log",
				count.Of(n, "alert was", "alerts were"), receiver))
		}
	}
	return out
}
