// Package shadow counts how often each policy rule matches, collects evidence of what shadow policies would deny,
// and promotes shadows that have enough of it.
//
// In the Kubernetes API, a shadow is a second object. If the daemons kept enforcing the previous version of an object
// that became a shadow, that version would be neither in Git nor on a new node.
package shadow

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/observe"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/fanout"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/health"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/ledger"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// Tracker owns the evidence of shadows and the rule counters.
type Tracker struct {
	cfg       *config.Config
	log       *slog.Logger
	now       func() time.Time
	store     *store.Store
	index     *identity.Index
	alerts    health.Alerter
	health    *health.Status
	desired   *desired.State
	dataplane *dataplane.Manager
	observer  *observe.Observer
	hub       *fanout.Hub
	ledger    *ledger.Ledger

	shadows      shadows
	hits         hits
	ledgerWriter *ledgerWriter
	counts       *fanout.Call[countsRequest, nodeCounts]
	prepared     atomic.Pointer[Counts] // of all nodes, for the next promotion
	apply        desired.ApplyJudged
	holds        atomic.Pointer[holds]
}

// New creates the Tracker.
func New(e env.Env, desired *desired.State, dp *dataplane.Manager, observer *observe.Observer) *Tracker {
	tr := &Tracker{
		cfg:          e.Config,
		log:          e.Log,
		now:          e.Now,
		store:        e.Store,
		index:        e.Index,
		alerts:       e.Alerts,
		health:       e.Health,
		desired:      desired,
		dataplane:    dp,
		observer:     observer,
		hub:          e.Hub,
		ledger:       e.Ledger,
		ledgerWriter: newLedgerWriter(e.Ledger),
	}
	tr.counts = fanout.Register(e.Hub, "counts", tr.localCounts)
	tr.shadows.seen = map[store.PolicyRef]*evidence{}
	tr.hits.restore(nil) // creates its maps
	return tr
}

// Restore loads the stored evidence and counters. The daemon can work without them, so errors are only logged.
func (tr *Tracker) Restore() {
	evidence, err := tr.store.Evidence()
	if err != nil {
		tr.log.Error("evidence of shadows lost", "err", err)
	}
	counted, err := tr.store.Hits()
	if err != nil {
		tr.log.Error("counts of rules lost", "err", err)
	}
	policies := tr.desired.Snapshot().Policies
	tr.shadows.restore(evidence)
	tr.shadows.follow(policies)
	tr.hits.restore(counted)
	var stopped time.Time
	if err := store.ReadValue(tr.store, store.CountedUntil, &stopped); err != nil {
		tr.log.Error("time of the last count lost", "err", err)
	}
	tr.hits.resume(stopped, tr.now())
	tr.hits.follow(policies, tr.now())
	tr.restoreLedgerWriter(policies)
}

// Run stores evidence and counters and promotes shadows until ctx ends.
func (tr *Tracker) Run(ctx context.Context) error {
	return routine.Every(ctx, shadowEvery, func() {
		tr.storeEvidence()
		tr.storeHits(false)
		tr.AddToLedger(false)
		tr.promoteArmed(ctx)
	})
}

// Flush stores everything that has changed. Call it after the last flow record.
func (tr *Tracker) Flush() {
	tr.storeEvidence()
	tr.storeHits(true)
}

// PoliciesChanged starts counting for new policies and forgets removed ones.
func (tr *Tracker) PoliciesChanged(p *desired.Plan) {
	tr.shadows.arm(p.AutoPromote)
	tr.shadows.follow(p.After)
	tr.hits.follow(p.After, tr.now())
	tr.noteChange(p)
}

// Count counts a flow record for the rule that decided it and for the shadows that select its workload.
func (tr *Tracker) Count(o observe.Observation) {
	tr.evaluateShadows(&o)
	tr.countRule(&o.Record, o.Decision)
}
