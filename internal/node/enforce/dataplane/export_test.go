package dataplane

import (
	"context"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/procinfo"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// NewTestManager returns a manager that has not opened the kernel.
// It is set in setup_test.go, because the tests in this package cannot import nodetest.
var NewTestManager func(*testing.T) *Manager

// Simulated is a workload without a namespace.
type Simulated = *workload

// AddSimulated adds a workload without a namespace or a goroutine. Its socket list is valid until the given time.
func (dp *Manager) AddSimulated(r store.Workload, listening map[procinfo.Port]bool, until time.Time) Simulated {
	w := dp.prepare(r)
	w.Assume(listening, until)
	dp.announce(w)
	dp.monitoring.tampering.Setup.PodAdded(w.id, dp.ServiceOf(w), false)
	return w
}

// RemoveSimulated undoes AddSimulated.
func (dp *Manager) RemoveSimulated(w *workload) {
	w.end(errRemoved)
	dp.forget(w, "simulated")
}

// SimulateQuery processes a DNS query of the workload.
func (w *workload) SimulateQuery(name string) { w.names.Query(name) }

// SimulateResponse processes a DNS response without changing rules.
func (w *workload) SimulateResponse(a flow.Answer) { _ = w.names.Allow(nil, a) }

// Store stores the record of a workload, as an ADD does.
func (dp *Manager) Store(w *workload) error { return dp.records.keep(w.Record()) }

// ServeSimulated is the part of Serve that needs no kernel.
func (dp *Manager) ServeSimulated(ctx context.Context) {
	routine.All(ctx, dp.records.routineStore, dp.routineNames)
}
