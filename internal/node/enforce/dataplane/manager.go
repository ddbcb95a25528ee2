// Package dataplane applies the desired state to the network namespace of each local workload and reports what the
// kernel sees there. The [Manager] owns the table of workloads. Each workload has one goroutine, the only writer
// of its rules (reconcile.go). Other components see it as a read-only [Workload].
//
// The subpackages logguard, usage, names, tamper and probes observe a workload. Each owns its state and implements
// [monitor.Monitor]; monitors.go connects them.
package dataplane

import (
	"cmp"
	"context"
	"io"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/backends"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/logguard"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/probes"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/sources"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/tamper"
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
// Lock order: attaching, nodeAddrsMu, mu, then the lock of a workload.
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
	env           env.Env
	hooks         Hooks

	// Set by Open.
	lost       bool // the store lost its policies; existing rules stay as the kernel has them
	backends   *backends.Node
	hostGuards *firewall.Guards

	lastHeartbeat time.Time // the last heartbeat of the previous daemon; set by Open

	attaching sync.Mutex // held while a workload is added, updated or removed

	nodeAddrsMu sync.Mutex   // orders updates of the node addresses in the index
	nodeAddrs   []netip.Addr // including the gateways of workloads

	mu        sync.Mutex
	workloads map[string]*workload // by container ID
	byHost    map[int]*workload    // by ifindex of the host end of a veth

	copies     store.WorkloadCopies
	unstored   unstored
	namesDirty routine.Flusher
	holder     holderClient
	left       shutdownState
	affected   affected
	compilers  *policy.Pool
	protector  sources.Protector
	shared     sources.Identities
	followed   followed
	logs       logguard.Node
	tampering  tamper.Node
	probes     probes.Tracer
	updates    prometheus.Histogram
	coverage   atomic.Int32  // a Coverage
	sweeps     chan struct{} // signals that a namespace is gone

	largeUpdates chan struct{} // see awaitTurn

	overflow, transactions atomic.Uint64 // see Counters

	routines sync.WaitGroup  // goroutines that end with their workload
	life     context.Context // parent of the contexts of all workloads
	endLife  context.CancelCauseFunc
}

// Hooks are the calls into components that import this package. All are synchronous.
type Hooks struct {
	Flow            func(id string, r flow.Record)             // a workload reported a flow
	Ended           func(id string, r flow.Record)             // connections of a workload were ended
	Sent            func(w Workload, v Volume)                 // a workload sent data in an interval
	Changed         func(id string)                            // a workload was added to the index, updated or removed
	Listed          func(pod string) (inInventory, inAPI bool) // reports which sources know a pod
	NetworksChanged func(ctx context.Context, w Workload)      // the container engine may have changed its networks
	DockerStarting  func(time.Time) bool                       // reports whether dockerd did not respond yet at a time
}

// New creates the Manager. Call Connect before using it.
func New(e env.Env, host *hostnet.Monitor, desired *desired.State, setup *netsetup.Baseline) *Manager {
	dp := &Manager{
		cfg: e.Config, log: e.Log, now: e.Now, store: e.Store, index: e.Index,
		netlinkErrors: e.NetlinkErrors, health: e.Health, host: host, desired: desired,
		env:        e,
		workloads:  map[string]*workload{},
		byHost:     map[int]*workload{},
		compilers:  policy.NewPool(),
		copies:     store.CopiesBeside(e.Config.Socket),
		unstored:   unstored{due: map[string]*store.Workload{}, some: make(chan struct{}, 1)},
		namesDirty: routine.NewFlusher(),
		sweeps:     make(chan struct{}, 1),
		updates: telemetry.Duration("bulkhead_workload_update_duration_seconds",
			"Time from a change that affects a workload (policy, mode, peers, interfaces) until its rules are in the kernel."),
	}
	dp.largeUpdates = make(chan struct{}, parallelLargeUpdates)
	dp.tampering.Setup, dp.logs.IsProbe = setup, dp.probes.IsProbe
	dp.protector.MACs = dp.macsOf
	dp.left.next.Rules = map[uint64][]byte{}
	dp.life, dp.endLife = context.WithCancelCause(context.Background())
	return dp
}

// Connect sets the hooks.
func (dp *Manager) Connect(hooks Hooks) { dp.hooks = hooks }

// Open acquires the shared kernel resources without changing any rule. The returned function releases them. If
// policiesLost is set, existing workloads are not taken over.
func (dp *Manager) Open(policiesLost bool) (_ func(), err error) {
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
	dp.lost, dp.lastHeartbeat = policiesLost, dp.readHeartbeat()
	if dp.logs.Readers, err = firewall.NewReaders(); err != nil {
		return nil, err
	}
	opened = append(opened, dp.logs.Readers)
	if dp.tampering.Watcher, err = firewall.NewWatcher(); err != nil {
		return nil, err
	}
	opened = append(opened, dp.tampering.Watcher)
	if err := dp.readShutdownState(); err != nil {
		return nil, err
	}
	opened = append(opened, dp.hostGuards)
	if err := dp.openNodeFilter(); err != nil {
		return nil, err
	}
	opened = append(opened, dp.backends)
	dp.openHolder()
	return release, nil
}

// Serve reads flow logs and namespace events and stores workloads until ctx ends. It must run from before Start until
// after Stop.
func (dp *Manager) Serve(ctx context.Context) {
	routine.All(ctx, dp.routineWatcher, dp.routineLogs, dp.routineStore, dp.routineNames)
}

// Run does the periodic checks and reads the logs of the node until ctx ends. Call it after Start.
func (dp *Manager) Run(ctx context.Context) error {
	return routine.Group(ctx, dp.routineNodeRules, dp.backends.Run, dp.routineGuards, dp.routineSweep, dp.routineHolder, dp.routineRounds)
}

// Go runs f on a goroutine that Stop waits for. f must return when the context of its workload ends.
func (dp *Manager) Go(f func()) { dp.routines.Go(f) }

func (dp *Manager) lookup(id string) *workload {
	dp.mu.Lock()
	defer dp.mu.Unlock()
	return dp.workloads[id]
}

// Count returns the number of local workloads.
func (dp *Manager) Count() int {
	dp.mu.Lock()
	defer dp.mu.Unlock()
	return len(dp.workloads)
}

// Stop stops the goroutines of all workloads. Their rules stay active.
func (dp *Manager) Stop() {
	dp.endLife(errStopping)
	done := make(chan struct{})
	go func() { dp.routines.Wait(); close(done) }()
	select {
	case <-done:
	case <-time.After(stopWait):
		dp.log.Error("timed out waiting for workloads to stop", "took", stopWait)
		return
	}
	dp.writeShutdownState()
}

// all returns the workloads sorted by ID.
func (dp *Manager) all() []*workload {
	dp.mu.Lock()
	defer dp.mu.Unlock()
	return slices.SortedFunc(maps.Values(dp.workloads), func(a, b *workload) int { return cmp.Compare(a.id, b.id) })
}

func (dp *Manager) find(name string) *workload {
	for _, w := range dp.all() {
		if w.id == name || w.String() == name {
			return w
		}
	}
	return nil
}

func (dp *Manager) ofPeer(p identity.Peer) *workload {
	if p.Kind != identity.Pod || p.Workload == nil {
		return nil
	}
	return dp.lookup(p.Workload.ID)
}

// workloadByIfindex returns the workload whose veth has its host's end at ifindex.
func (dp *Manager) workloadByIfindex(ifindex int) *workload {
	dp.mu.Lock()
	defer dp.mu.Unlock()
	return dp.byHost[ifindex]
}

// ServiceOf returns the service of a workload, or the zero value if it has ended.
func (dp *Manager) ServiceOf(w Workload) identity.Service {
	if me := dp.index.View().Workload(w.ID()); me != nil {
		return me.Service
	}
	return identity.Service{}
}
