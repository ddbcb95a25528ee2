// Package health tracks the readiness of the daemon and the warnings and errors that `bulkhead status` shows.
package health

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
)

// Alerter receives the alerts that components raise. Send must not block.
type Alerter interface{ Send(alert.Alert) }

// Status is safe for concurrent use. It calls no other component, so it may be used under any lock.
type Status struct {
	log     *slog.Logger
	unready atomic.Pointer[string] // why the daemon is not ready; nil if it is

	mu       sync.Mutex
	started  time.Time
	errors   map[string][]string    // rejected input, by source
	warnings map[string]api.Warning // reasons for reduced protection, by key
	blocks   map[string]string      // reasons why a running daemon is not ready, by key
}

// New returns the status of a daemon that is not ready yet.
func New(log *slog.Logger) *Status {
	h := &Status{log: log, errors: map[string][]string{}, warnings: map[string]api.Warning{}, blocks: map[string]string{}}
	h.SetUnready("the daemon is starting: it is applying the rules of existing workloads")
	return h
}

// Start records when the daemon started.
func (h *Status) Start(at time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.started = at
}

// StartTime returns when the daemon started.
func (h *Status) StartTime() time.Time {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.started
}

// WhyUnready returns why the daemon is not ready, or "" if it is.
func (h *Status) WhyUnready() string {
	if why := h.unready.Load(); why != nil {
		return *why
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	return strings.Join(slices.Sorted(maps.Values(h.blocks)), "; ")
}

// Block keeps the daemon unready for a reason, until it is called with the same key and an empty reason.
func (h *Status) Block(key, why string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if why == "" {
		delete(h.blocks, key)
	} else {
		h.blocks[key] = why
	}
}

// Problems returns the current warnings and errors, sorted by key.
func (h *Status) Problems() (warnings []api.Warning, errs []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, key := range slices.Sorted(maps.Keys(h.warnings)) {
		warnings = append(warnings, h.warnings[key])
	}
	for _, key := range slices.Sorted(maps.Keys(h.errors)) {
		errs = append(errs, h.errors[key]...)
	}
	return warnings, errs
}

// SetErrors replaces the errors of one source and logs new ones.
func (h *Status) SetErrors(about string, errs []error) {
	texts := make([]string, 0, len(errs))
	for _, err := range errs {
		texts = append(texts, err.Error())
	}
	h.mu.Lock()
	before := h.errors[about]
	h.errors[about] = texts
	h.mu.Unlock()
	for _, text := range texts {
		if !slices.Contains(before, text) {
			h.log.Error("file refused", "dir", about, "err", text)
		}
	}
}

// Warn sets or, with an empty text, clears a warning of status, and logs it when it is new.
func (h *Status) Warn(about, text string) { h.SetWarning(about, api.Warning{Text: text}) }

// SetWarning is like Warn, for a warning that has a kind.
func (h *Status) SetWarning(about string, w api.Warning) {
	h.mu.Lock()
	before := h.warnings[about]
	if w.Text == "" {
		delete(h.warnings, about)
	} else {
		h.warnings[about] = w
	}
	h.mu.Unlock()
	if w.Text != "" && w.Text != before.Text {
		h.log.Warn("protection reduced", "reason", w.Text)
	}
}

// WarnIf sets a warning while a condition is true, and clears it otherwise.
func (h *Status) WarnIf(about string, condition bool, format string, args ...any) {
	text := ""
	if condition {
		text = fmt.Sprintf(format, args...)
	}
	h.Warn(about, text)
}

// SetUnready sets why the daemon is not ready. The empty string means that it is ready.
func (h *Status) SetUnready(why string) {
	if why == "" {
		h.unready.Store(nil)
		return
	}
	h.unready.Store(&why)
}
