// Package observe turns flow records into the service graph and the baseline (handle_record.go), and keeps suspicious
// edges for review. It passes each evaluated record on to shadow policies and to alerting.
package observe

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/declared"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/netsetup"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/procinfo"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/learned"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/record"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/auditing"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/fanout"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/feed"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/health"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/ledger"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Observer feeds the learned edges from flow records, and reviews them.
type Observer struct {
	*learned.Store

	cfg       *config.Config
	log       *slog.Logger
	now       func() time.Time
	store     *store.Store
	index     *identity.Index
	alerts    health.Alerter
	health    *health.Status
	audit     *auditing.Log
	hub       *fanout.Hub
	ledger    *ledger.Ledger
	desired   *desired.State
	setup     *netsetup.Baseline
	dataplane *dataplane.Manager
	hooks     Hooks

	review          review
	derivedBaseline atomic.Pointer[derivedBaseline] // as of the last review
	routineSent     routineSent
	workedElsewhere workedElsewhere
	udpRequests     udpRequests
	retries         retries
	manualRuns      chan *manualRun
	processes       procinfo.Finder
	repeaters       procinfo.Finder // has its own CPU budget, so that repeats cannot use up that of new calls
	foreign         foreignPrograms
	volumes         volumes
	readiness       *ledger.Table[readiness] // nil on a single node
	flows           feed.Feed[api.Flow]
	counters        flowCounters
	dirty           routine.Flusher
	formerStored    formerStored // guarded by review.storing
	clock           int64        // last reading of the clock in Unix nanoseconds; used only by FollowClock

	sharing sync.Mutex // orders the changes that are passed to the cluster; taken after review.storing
}

// Hooks are the calls into components that import this package. All are synchronous.
type Hooks struct {
	Cluster   EdgeExchange
	Manifests Manifests
	History   *record.Recorder
	// Declared returns the servers that the containers of Docker and Podman name.
	Declared func(context.Context) ([]declared.Reference, error)
	// LearnOpen passes the open connections of local workloads to HandleRecord, and describes any failures.
	LearnOpen func() []string
	// KnowsPods reports whether the index follows the pods of the Kubernetes API.
	KnowsPods func() bool
	// Announced returns the services of the workloads that another node has last published.
	Announced func(node string) []identity.Service
	// LastServices returns the services that the history has for a node since it last answered, and that time.
	LastServices func(node string) (_ []identity.Service, answered time.Time, complete bool)
	// Detectors examine each record.
	Detectors []Detector
	// Counted receives each record that counts in the graph.
	Counted func(Observation)
	// LookedUp receives each DNS lookup that a policy or a shadow denies.
	LookedUp func(w *identity.Workload, name string)
	// Report receives each new or denied connection as a candidate for an alert.
	Report func(c alert.Case, conn policy.Connection)
	// Storing, if set, is called before edges are stored, and stores the alerts so far. After a crash, a stored edge
	// counts as reported.
	Storing func()
	// Decided is called after held edges of a client were accepted or refused.
	Decided func(client string)
}

// Observation is a flow record with the state that it was evaluated in.
type Observation struct {
	Policies   *desired.Policies
	View       *identity.View
	Workload   *identity.Workload // the reporting end; nil if it is gone
	Record     flow.Record
	Connection policy.Connection
	Edge       flow.Key
	Decision   policy.SideDecision // at the reporting end
}

// EdgeExchange exchanges edges with other nodes. It does nothing on a single node.
type EdgeExchange interface {
	// ShareEdges shares changes of the local graph.
	ShareEdges(changed []flow.Edge, removed []flow.Key)
	// RemoteEdges returns the edges of other nodes. The caller must not modify them.
	RemoteEdges() []flow.Edge
	// RemoteEdgesVersion returns a value that changes with those edges.
	RemoteEdgesVersion() string
	// Survey fetches the current edges of the other nodes, and returns their reports.
	Survey(ctx context.Context) map[string]Report
	// OfferEdges makes the other nodes fetch this node's edges and archive.
	OfferEdges(ctx context.Context)
	// Observers returns the other nodes that share edges.
	Observers() map[string]bool
}

// New creates the Observer. Call Connect before using it.
func New(e env.Env, desired *desired.State, setup *netsetup.Baseline, dp *dataplane.Manager) *Observer {
	ob := &Observer{
		cfg:        e.Config,
		log:        e.Log,
		now:        e.Now,
		store:      e.Store,
		index:      e.Index,
		alerts:     e.Alerts,
		health:     e.Health,
		audit:      e.Audit,
		hub:        e.Hub,
		ledger:     e.Ledger,
		readiness:  ledger.Register(e.Ledger, "achieved", readinessRules),
		desired:    desired,
		setup:      setup,
		dataplane:  dp,
		dirty:      routine.NewFlusher(),
		manualRuns: make(chan *manualRun, maxManualRuns),
		foreign:    foreignPrograms{wake: make(chan struct{}, 1), current: map[programCall]bool{}},
	}
	ob.Store = learned.New(learned.Options{
		Log:        e.Log,
		Now:        e.Now,
		Disk:       e.Store,
		Index:      e.Index,
		LabelOrder: e.Config.LabelOrder,
		Remote:     func() []flow.Edge { return ob.hooks.Cluster.RemoteEdges() },
		Changed:    ob.markDirty,
		Learning:   func(s identity.Service) bool { return ob.desired.ModesWithoutSwitch().Of(s) == policy.Learn },
	})
	ob.volumes.retained = ledger.Register(e.Ledger, "volumes", weekRules)
	ob.derivedBaseline.Store(&derivedBaseline{})
	return ob
}

// Connect sets the hooks.
func (ob *Observer) Connect(hooks Hooks) { ob.hooks = hooks }

// Run stores learned state and follows the clock until ctx ends, and then stores it once more.
func (ob *Observer) Run(ctx context.Context) {
	defer ob.storeVolumes()
	routine.All(ctx,
		func(ctx context.Context) { ob.dirty.Run(ctx, ob.storeLearned) },
		func(ctx context.Context) { _ = routine.Every(ctx, time.Minute, ob.storeVolumes) },
		func(ctx context.Context) { _ = routine.Every(ctx, time.Hour, ob.expire) },
		ob.routinePrune,
		ob.routineReadiness,
		ob.routineRelearn,
		ob.routineManualRuns,
		ob.routinePrograms,
		func(ctx context.Context) { _ = routine.Every(ctx, time.Second, ob.FollowClock) })
}

// WorkloadChanged updates the baseline of a local workload that was added or changed, or stores that it is gone.
func (ob *Observer) WorkloadChanged(id string) {
	if w := ob.index.View().Workload(id); w != nil {
		ob.FollowMode(w.Service)
	} else {
		ob.routineSent.swap(id, 0) // deletes the entry
		ob.markDirty()
	}
}

// Edges returns the answered edges of the whole cluster. The count at each end is the sum over the nodes of its
// workloads.
func (ob *Observer) Edges() []flow.Edge {
	ob.ReviewNow()
	answered := slices.DeleteFunc(ob.AllEdges().Edges(), func(e flow.Edge) bool { return e.Unanswered() || e.Last.IsZero() })
	return ob.withoutDeleted(answered)
}

// EdgesVersion returns a value that changes with any edge of the cluster. It is much cheaper than the edges.
func (ob *Observer) EdgesVersion() string {
	ob.ReviewNow() // it may hold edges, and reads those of other nodes
	return fmt.Sprint(ob.Graph.Version(), ob.ArchiveVersion(), " ", ob.hooks.Cluster.RemoteEdgesVersion())
}

// CurrentEdges is like Edges, without the services that are gone. Generated policies, previews and exports
// keep them.
func (ob *Observer) CurrentEdges() []flow.Edge {
	edges := ob.Edges()
	services := ob.services(edges)
	return slices.DeleteFunc(edges, func(e flow.Edge) bool { return services.IsGone(e.Client.Service) || services.IsGone(e.Server.Service) })
}

// LockBaselines ends learning for the services that left mode learn, and opens it for those that
// returned.
func (ob *Observer) LockBaselines() {
	m := ob.desired.Snapshot().Modes
	services := map[identity.Service]bool{}
	for _, w := range ob.index.View().Workloads {
		services[w.Service] = true
	}
	for s := range m.Own {
		services[s] = true
	}
	for s := range services {
		ob.FollowMode(s)
	}
}

// FollowClock adjusts learned timestamps if the clock was set back since the last call.
func (ob *Observer) FollowClock() {
	now := ob.now()
	if previous := time.Unix(0, ob.clock); now.Before(previous) {
		ob.log.Warn("the clock was set back", "from", previous, "to", now)
		ob.index.SetBack(now)
		ob.Graph.SetBack(now)
		ob.udpRequests.forget()
		ob.dataplane.ForgetSockets()
		ob.markDirty()
	}
	ob.clock = now.UnixNano()
}
