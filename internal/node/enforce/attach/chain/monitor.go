package chain

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/aligned"
)

const (
	checkEvery   = 10 * time.Second // while the plugin is chained
	recheckEvery = time.Second      // while it is not
	// persistAfter exceeds the time that a normal installation takes.
	persistAfter = 10 * time.Second
	remindEvery  = 10 * time.Minute
)

// Monitor checks a node periodically. Set its fields before calling Run.
type Monitor struct {
	Node
	Changed  func(problem string) // receives the first result and each different one; "" means chained
	Persists func(problem string) // is called for a problem that does not resolve itself, and again as a reminder

	problem atomic.Pointer[string]
	binDirs atomic.Pointer[[]string]
}

// PluginDirs describes the runtime's plugin directories. The result is cached while the plugin is chained.
// Otherwise the runtime is queried each time, because the installer needs the current directories in order to chain the
// plugin, possibly even before the first check.
func (m *Monitor) PluginDirs(ctx context.Context) (p PluginDirs) {
	if dirs := m.binDirs.Load(); dirs != nil && m.Problem() == "" {
		return PluginDirs{Dirs: *dirs}
	}
	if m.ConfDir != "" {
		if loaded := m.load(ctx); loaded != nil {
			p = PluginDirs{Dirs: loaded.BinDirs, Missing: lacksPlugin(loaded)}
		}
	}
	m.binDirs.Store(&p.Dirs)
	return p
}

// Problem returns why new containers start without rules, or "" if they get them.
func (m *Monitor) Problem() string {
	if p := m.problem.Load(); p != nil {
		return *p
	}
	if m.ConfDir == "" {
		return ""
	}
	return "the CNI chain has not been checked yet"
}

// Run checks the node until ctx ends. On a node that was chained, a problem is reported only after two failed checks
// in a row, because the installer repairs a rewritten plugin list within milliseconds.
func (m *Monitor) Run(ctx context.Context) error {
	var remind time.Time
	previous := ""
	for {
		problem := m.check(ctx)
		if ctx.Err() != nil {
			return nil
		}
		began := problem != "" && previous == ""
		if began {
			remind = time.Now().Add(persistAfter)
		}
		last := m.problem.Load()
		isFirstCheck := last == nil
		if isFirstCheck || (!began && *last != problem) {
			m.problem.Store(&problem)
			m.Changed(problem)
		}
		if problem != "" && time.Now().After(remind) {
			remind = time.Now().Add(remindEvery)
			m.Persists(problem)
		}
		previous = problem
		interval := checkEvery
		if problem != "" {
			interval = recheckEvery
		}
		select {
		case <-ctx.Done():
			return nil
		case <-aligned.Tick(interval):
		}
	}
}
