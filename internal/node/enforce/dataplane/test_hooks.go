package dataplane

import (
	"context"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/procinfo"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/protocol/packet"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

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

// SimulateResponse processes a DNS response without changing rules.
func (w *workload) SimulateResponse(a flow.Answer) { _ = w.names.Allow(nil, a) }

// StoreSimulated stores the record of a workload, as an ADD does.
func (dp *Manager) StoreSimulated(w *workload) error { return dp.records.keep(w.Record()) }

// ServeSimulated is the part of Serve that needs no kernel.
func (dp *Manager) ServeSimulated(ctx context.Context) {
	routine.All(ctx, dp.records.routineStore, dp.routineNames)
}

// SimulateLookup does the work of the query filter and of a resolver for the query in message, and reports whether it passed.
func (w *workload) SimulateLookup(name string, message []byte, exists bool, rules state.Lookups) bool {
	w.lookups.SetRules(w.scope.Identity(), rules)
	if rules.Verdict(name) == policy.Deny {
		w.lookups.OnDenied(packet.Packet{Protocol: identity.UDP, Payload: message})
		return false
	}

	message[2] |= 0x80 // a response
	if !exists {
		message[3] = 3 // NXDOMAIN
	}
	w.names.Query(name)
	w.lookups.OnResponse(message)
	return true
}

// ReportLookups raises the alerts for denied lookups that are due.
func (w *workload) ReportLookups() { w.lookups.Report(w.scope.Now(), true) }
