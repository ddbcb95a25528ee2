package dataplane

import (
	"context"
	"io"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/backends"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/lookups"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/sources"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/hostnet"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/netsetup"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/health"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/telemetry"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// stopWait limits how long Stop waits for the goroutines of the workloads.
const stopWait = 10 * time.Second

// Manager owns the workloads of this node and the kernel resources that they share.
//
// Each part owns its state and its lock. Lock order: attaching, nodeAddrs, table, then a workload.
type Manager struct {
	cfg           *config.Config
	log           *slog.Logger
	now           func() time.Time
	store         *store.Store
	index         *identity.Index
	netlinkErrors telemetry.NetlinkErrors
	health        *health.Status
	host          *hostnet.Monitor
	desired       *desired.State
	hooks         Hooks

	// The workloads.
	table
	attaching sync.Mutex // held while a workload is added, updated or removed
	records   *records
	nodeAddrs nodeAddrs

	// The inputs of their rules.
	coverage  atomic.Int32 // a Coverage
	changes   changeTracker
	groups    groupSplit
	protector sources.Protector
	shared    sources.Identities
	held      heldDenials
	refusals  refusals

	// The kernel; set by Open.
	lost         bool // the store lost its policies; existing rules stay as the kernel has them
	backends     *backends.Node
	hostGuards   *firewall.Guards
	holder       holderClient
	left         shutdownState // what the previous daemon left behind, and what this one will leave
	largeUpdates turns
	rewrites     turns
	sweeps       chan struct{} // signals that a namespace is gone

	monitoring monitoring
	metrics    metrics

	routines sync.WaitGroup  // goroutines that end with their workload
	life     context.Context // parent of the contexts of all workloads
	endLife  context.CancelCauseFunc
}

// Hooks are the calls into components that import this package. All are synchronous.
type Hooks struct {
	Flow            func(id string, r flow.Record)             // a workload reported a flow
	Ended           func(id string, r flow.Record)             // connections of a workload were ended
	Lookup          func(lookups.Denied)                       // policy denied a DNS lookup
	Sent            func(w Workload, v Volume)                 // a workload sent data in an interval
	Changed         func(id string)                            // a workload was added to the index, updated or removed
	Reconciled      func(id string)                            // the result of Confirmed may have changed
	Listed          func(pod string) (inInventory, inAPI bool) // reports which sources know a pod
	NetworksChanged func(ctx context.Context, w Workload)      // the container engine may have changed its networks
	DockerStarting  func(time.Time) bool                       // reports whether dockerd did not respond yet at a time

	// Reports queries the selected nodes for their active rules.
	Reports func(ctx context.Context, selected func(node string) bool) map[string]state.Report
}

// New creates the Manager. Call Connect before using it.
func New(e env.Env, host *hostnet.Monitor, desired *desired.State, setup *netsetup.Baseline) *Manager {
	dp := &Manager{
		cfg:           e.Config,
		log:           e.Log,
		now:           e.Now,
		store:         e.Store,
		index:         e.Index,
		netlinkErrors: e.NetlinkErrors,
		health:        e.Health,
		host:          host,
		desired:       desired,
		records:       newRecords(e),
		changes:       changeTracker{compilers: policy.NewPool()},
		groups:        groupSplit{latest: policy.NewGroupSplit(state.LargeGroup)},
		holder:        holderClient{path: e.Config.Holder, health: e.Health},
		largeUpdates:  make(turns, parallelLargeUpdates),
		rewrites:      make(turns, parallelRewrites),
		sweeps:        make(chan struct{}, 1),
		monitoring:    monitoring{env: e, namesDirty: routine.NewFlusher()},
		metrics:       newMetrics(),
	}
	dp.monitoring.lookups = lookups.NewNameLog(e.Store, e.Ledger, e.Now, dp.monitoring.namesDirty.Mark)
	dp.monitoring.tampering.Setup = setup
	dp.monitoring.logs.IsProbe = dp.monitoring.probes.IsProbe
	dp.protector.MACs = dp.macsOf
	dp.held.added = make(chan struct{}, 1)
	dp.left.next.Rules = map[uint64][]byte{}
	dp.life, dp.endLife = context.WithCancelCause(context.Background())
	return dp
}

// Connect sets the hooks.
func (dp *Manager) Connect(hooks Hooks) { dp.hooks = hooks }

// Open acquires the shared kernel resources without changing any rule. The returned function releases them. If
// policiesLost is set, existing workloads are not taken over.
func (dp *Manager) Open(policiesLost bool) (closeAll func(), err error) {
	var opened []io.Closer
	release := func() {
		for _, c := range slices.Backward(opened) {
			_ = c.Close()
		}
	}
	defer func() {
		if err != nil {
			release()
		}
	}()
	dp.lost = policiesLost
	dp.readHeldDenials()
	dp.left.heartbeat = dp.readHeartbeat()
	if dp.monitoring.logs.Readers, err = firewall.NewReaders(); err != nil {
		return nil, err
	}
	opened = append(opened, dp.monitoring.logs.Readers)
	if dp.monitoring.tampering.Watcher, err = firewall.NewWatcher(); err != nil {
		return nil, err
	}
	opened = append(opened, dp.monitoring.tampering.Watcher)
	dp.holder.open()
	if err := dp.readShutdownState(); err != nil {
		return nil, err
	}
	opened = append(opened, dp.hostGuards)
	if err := dp.openNodeFilter(); err != nil {
		return nil, err
	}
	opened = append(opened, dp.backends)
	return release, nil
}

// Serve reads flow logs and namespace events and stores workloads until ctx ends. It must run from before Start until
// after Stop.
func (dp *Manager) Serve(ctx context.Context) {
	routine.All(ctx, dp.routineWatcher, dp.routineLogs, dp.records.routineStore, dp.routineNames)
}

// Run does the periodic checks and reads the logs of the node until ctx ends. Call it after Start.
func (dp *Manager) Run(ctx context.Context) error {
	return routine.Group(ctx, dp.routineNodeRules, dp.backends.Run, dp.routineGuards,
		dp.routineSweep, dp.routineHolder, dp.routineRounds, dp.routineHeldDenials)
}

// Go runs f on a goroutine that Stop waits for. f must return when the context of its workload ends.
func (dp *Manager) Go(f func()) { dp.routines.Go(f) }

// Stop stops the goroutines of all workloads. Their rules stay active.
func (dp *Manager) Stop() {
	dp.endLife(errStopping)
	done := make(chan struct{})
	go func() {
		dp.routines.Wait()
		close(done)
	}()
	select {
	case <-done:
	case <-time.After(stopWait):
		dp.log.Error("timed out waiting for workloads to stop", "took", stopWait)
		return
	}
	dp.writeShutdownState()
}

// ServiceOf returns the service of a workload, or the zero value if it has ended.
func (dp *Manager) ServiceOf(w Workload) identity.Service {
	if me := dp.index.View().Workload(w.ID()); me != nil {
		return me.Service
	}
	return identity.Service{}
}
