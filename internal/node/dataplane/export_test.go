package dataplane

import (
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/procinfo"
	"github.com/bulkhead-firewall/bulkhead/internal/node/store"
)

// Simulated is a workload without a namespace.
type Simulated = *workload

// AddSimulated adds a workload without a namespace or a goroutine. Its socket list is valid until the given time.
func (dp *Manager) AddSimulated(r store.Workload, listening map[procinfo.Port]bool, until time.Time) Simulated {
	w := dp.prepare(r)
	w.Assume(listening, until)
	dp.announce(w)
	return w
}

// RemoveSimulated undoes AddSimulated.
func (dp *Manager) RemoveSimulated(w *workload) {
	dp.mu.Lock()
	delete(dp.workloads, w.id)
	dp.mu.Unlock()
	w.end(errRemoved)
	dp.index.Withdraw(w.id, identity.SourceCNI)
}

// SimulateQuery processes a DNS query of the workload.
func (w *workload) SimulateQuery(name string) { w.names.Query(name) }

// SimulateResponse processes a DNS response without changing rules.
func (w *workload) SimulateResponse(a flow.Answer) { _ = w.names.Allow(nil, a) }
