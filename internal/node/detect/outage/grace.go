package outage

import (
	"sync"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/files/downtime"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
)

// grace tells the plugin whether nothing is enforced. It ends before a state that enforces becomes current, and begins only
// when the daemon has been ready, because the state is incomplete until then.
type grace struct {
	mu       sync.Mutex
	opened   bool // the daemon owns the files
	ready    bool
	lost     bool // the state was lost, so the kernel may have rules that it lacks
	enforces bool // the latest state
	on       bool // the files may confirm the grace period
	written  bool // the files agree with on
}

// openGrace takes over the confirmation of the previous daemon. It must precede the first write of this daemon's other
// files, which decide what counts, and the opening of the store, which renews the confirmation.
func (m *Monitor) openGrace() {
	cfg := m.env.Config
	t := &m.grace
	t.mu.Lock()
	defer t.mu.Unlock()
	t.opened = true
	m.writeGraceLocked(m.files.InGrace(cfg.StateDir))
	if cfg.Socket == api.DefaultSocket && cfg.StateDir != downtime.DefaultStateDir {
		_ = downtime.EndStoredGrace(downtime.DefaultStateDir) // the plugin may still look there; this daemon may lack access
	}
}

// Publishing is [desired.Hooks.Publishing].
func (m *Monitor) Publishing(next *desired.Snapshot) {
	enforces := next.MayEnforce()
	m.updateGrace(func(t *grace) { t.enforces = enforces })
	m.followQuarantines(next)
}

// StateLost ends the grace period until the next start.
func (m *Monitor) StateLost() { m.updateGrace(func(t *grace) { t.lost = true }) }

// ConfirmGrace begins the grace period if the daemon is ready and nothing is enforced. It also repeats a write that failed.
func (m *Monitor) ConfirmGrace() {
	ready := m.env.Health.WhyUnready() == ""
	m.updateGrace(func(t *grace) { t.ready = t.ready || ready })
}

func (m *Monitor) updateGrace(edit func(*grace)) {
	t := &m.grace
	t.mu.Lock()
	defer t.mu.Unlock()
	edit(t)
	on := !t.enforces && !t.lost && (t.ready || t.on)
	if t.opened && (on != t.on || !t.written) {
		m.writeGraceLocked(on)
	}
}

func (m *Monitor) writeGraceLocked(on bool) {
	err := m.files.SetGrace(m.env.Config.StateDir, on)
	m.grace.on, m.grace.written = on, err == nil
	m.env.Health.WarnIf("grace file", err != nil, "the CNI plugin may not know whether anything is enforced: %v", err)
}

func (m *Monitor) inGrace() bool {
	m.grace.mu.Lock()
	defer m.grace.mu.Unlock()
	return m.grace.on
}
