// Package alerting turns observed connections into deduplicated alerts (deduplicate.go), keeps their
// acknowledgements and mutes, and runs automatic responses.
package alerting

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/detect/delivery"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/netsetup"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/observe"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/auditing"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/fanout"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/health"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/ledger"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// Manager owns the alert list and the active responses.
type Manager struct {
	cfg       *config.Config
	log       *slog.Logger
	now       func() time.Time
	store     *store.Store
	index     *identity.Index
	alerts    *Pipeline
	health    *health.Status
	audit     *auditing.Log
	delivery  *delivery.Sinks
	desired   *desired.State
	setup     *netsetup.Baseline
	dataplane *dataplane.Manager
	observer  *observe.Observer
	hub       *fanout.Hub
	hooks     Hooks

	reports   *ledger.Table[reports] // nil on a single node
	created   time.Time
	exchanged exchange

	alertFollowers alertFollowers
	sent           sentCounter
	responses      responses
	evaluatedWith  atomic.Pointer[evaluated]
	lastChanges    atomic.Pointer[[]*lastChange]

	storing sync.Mutex // keeps an older version of an alert from being written last
}

// Hooks are the calls into components that import this package.
type Hooks struct {
	ApplyJudged  desired.ApplyJudged
	CheckDenials func([]alert.Alert) []alert.Alert // withdraws the advice to deny that would be refused
	Sinks        []alert.Sink                      // receive every alert, in addition to delivery
	StateSince   func(node string) time.Time       // when a member began with an empty state, by its own clock; zero if not known
}

// New creates the Manager. Call Connect before using it.
func New(e env.Env, alerts *Pipeline, sinks *delivery.Sinks, desired *desired.State, setup *netsetup.Baseline,
	dp *dataplane.Manager, observer *observe.Observer) *Manager {
	return &Manager{
		cfg:       e.Config,
		log:       e.Log,
		now:       e.Now,
		store:     e.Store,
		index:     e.Index,
		alerts:    alerts,
		health:    e.Health,
		audit:     e.Audit,
		delivery:  sinks,
		desired:   desired,
		setup:     setup,
		dataplane: dp,
		observer:  observer,
		hub:       e.Hub,
		reports:   ledger.Register(e.Ledger, "alerts", reportRules),
		created:   e.Now(),
		exchanged: exchange{added: map[string]*alert.Shared{}},
		sent:      newSentCounter(),
	}
}

// Connect sets the hooks.
func (am *Manager) Connect(hooks Hooks) {
	am.hooks = hooks
	am.connectPipeline()
}

// Restore loads the stored alerts and responses. Call it before any workload gets rules, so that quarantines persist.
func (am *Manager) Restore() {
	am.restoreAlerts()
	am.restoreResponses()
}

// Run dispatches and stores alerts until ctx ends, and then stores them once more.
func (am *Manager) Run(ctx context.Context) {
	routine.All(ctx, am.alerts.Run, am.routineAlerts)
	am.Reevaluate()
	am.StoreAlerts()
}
