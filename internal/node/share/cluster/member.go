// Package cluster replicates identities, policies, modes, learned edges and alerts between this node and the others,
// using package gossip. A node without a cluster has a nil [Member], which behaves like a cluster of one.
package cluster

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/aligned"
	"github.com/bulkhead-firewall/bulkhead/internal/node/detect/alerting"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/netsetup"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/observe"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/auditing"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/fanout"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/ledger"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/node/share/kubesync"
)

// Member is this node as a member of a cluster. It connects the gossip state with the other components. Each of its
// parts owns its state and lock.
type Member struct {
	*gossip.Cluster
	reporter

	cfg           *config.Config
	settings      config.Cluster
	store         *store.Store
	index         *identity.Index
	audit         *auditing.Log
	desired       *desired.State
	setup         *netsetup.Baseline
	dataplane     *dataplane.Manager
	observer      *observe.Observer
	kubernetes    *kubesync.API
	inventory     *kubesync.Inventory
	hub           *fanout.Hub
	reports       fanout.Recent[observe.Report]
	ledger        *ledger.Ledger
	setups        *ledger.Table[retainedSetup]
	calls         calls
	gossipJournal *gossipJournal
	adjust        func(*gossip.Config) // nil except in simulations

	// Workloads and nodes.
	announced  atomic.Bool // this node's own endpoints are published
	publishing sync.Mutex  // held while they are read and published, so that updates keep their order
	applying   sync.Mutex  // held while changes of other nodes are applied to the index
	claims     *claims
	absences   *absences
	hosts      hosts
	routers    routers
	starts     starts
	hasPast    atomic.Bool              // see pullPastServices
	excluded   atomic.Pointer[[]string] // see noteExcluded
	leavers    atomic.Pointer[leavers]  // nil outside Kubernetes
	doubts     doubts
	advertised netip.AddrPort // see followAddress; used only by routineCluster

	// Policies and modes.
	queue        *keyQueue
	refusals     *refusals
	rollout      *rollout
	propagation  convergence
	modesChanged chan struct{} // size 1: a mode or the emergency switch was received

	// Learned edges.
	edges      *sharedEdges
	departures departures

	ready   chan struct{} // closed when this node can serve requests
	joined  time.Time     // when Join was called
	life    context.Context
	cancel  context.CancelFunc
	tasks   sync.WaitGroup // requests in progress
	leaving atomic.Bool    // the node leaves the cluster when it is stopped
}

// New creates the Member, or returns nil if none is configured.
func New(e env.Env, alerts *alerting.Pipeline, desired *desired.State, setup *netsetup.Baseline, dp *dataplane.Manager,
	observer *observe.Observer, kubernetes *kubesync.API, inventory *kubesync.Inventory) *Member {
	if e.Config.Cluster == nil {
		return nil
	}
	r := reporter{node: e.Config.Node, now: e.Now, log: e.Log, health: e.Health, alerts: alerts}
	j := &gossipJournal{reporter: r, store: e.Store, dirty: make(chan struct{}, 1)}
	c := &Member{
		reporter:      r,
		cfg:           e.Config,
		settings:      *e.Config.Cluster,
		store:         e.Store,
		index:         e.Index,
		audit:         e.Audit,
		hub:           e.Hub,
		ledger:        e.Ledger,
		setups:        ledger.Register(e.Ledger, "setup", setupRules),
		desired:       desired,
		setup:         setup,
		dataplane:     dp,
		observer:      observer,
		kubernetes:    kubernetes,
		inventory:     inventory,
		gossipJournal: j,
		claims:        newClaims(r, e.Config.Cluster.NodePodBlocks),
		absences:      newAbsences(),
		starts:        starts{byWorkload: map[string]*start{}},
		doubts:        doubts{byNode: map[string]*doubt{}},
		queue:         newKeyQueue(),
		refusals:      newRefusals(r),
		rollout:       newRollout(),
		modesChanged:  make(chan struct{}, 1),
		edges:         newSharedEdges(r, observer),
		ready:         make(chan struct{}),
	}
	c.registerCalls()
	return c
}

// followEvery is the interval at which membership is polled, because a dead node sends nothing.
const followEvery = time.Second

// routineCluster applies changes from other nodes until ctx ends.
func (c *Member) routineCluster(ctx context.Context) error {
	var excluded []string
	if err := store.ReadValue(c.store, store.ExcludedNodes, &excluded); err != nil {
		c.log.Warn("excluded nodes not restored", "err", err)
	}
	c.excluded.Store(&excluded)
	c.publishMachine()
	tick := aligned.Tick(followEvery)
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-c.State.Changed():
			c.applyChanges()
		case <-c.kubernetes.NodesChanged():
			c.publishMachine()
			c.noteLeavers(c.Members())
		case <-tick:
			tick = aligned.Tick(followEvery)
			absent := c.checkMembers()
			c.noteExcluded(absent)
			c.publishRouters()
			c.followAddress()
			c.warnIfNotJoined()
			c.warnIfUDPBlocked()
			c.warnIfBehind()
		}
	}
}

// applyChanges applies the pending changes of the gossip state.
func (c *Member) applyChanges() {
	c.applying.Lock()
	defer c.applying.Unlock()
	changes := c.State.TakeChanges()
	if len(changes) == 0 {
		return
	}
	c.gossipJournal.markDirty()
	var endpoints []gossip.Change
	var keys []gossip.ID
	for _, x := range changes {
		switch {
		case x.Owner == "": // a replicated key belongs to no node
			keys = append(keys, gossip.ID{Class: x.Class, Key: x.Key})
		case x.Kind == gossip.Endpoints:
			endpoints = append(endpoints, x)
		default:
			c.receiveUpdates(x)
		}
	}
	c.noteModes(keys)
	if slices.ContainsFunc(keys, func(id gossip.ID) bool { return id.Class == desired.ClassQuarantine }) {
		c.desired.FollowQuarantines()
	}
	c.receiveEndpoints(endpoints)
	if len(keys) > 0 {
		routine.Wake(c.queue.filled)
	}
}

// Run exchanges changes with the other nodes until ctx ends.
func (c *Member) Run(ctx context.Context) error {
	if c == nil {
		return nil
	}
	routineGossipJournal := func(ctx context.Context) error { return c.gossipJournal.run(ctx, c.State) }
	return routine.Group(ctx, c.routineCluster, c.routineReplicatedKeys, c.routineSwitch, c.routineEdges, c.routineArchiveSync,
		c.routineReplaced, c.routineEnded, c.routineSetup, c.routineSharedAlerts, c.routineNews, routineGossipJournal)
}
