// Package cluster replicates identities, policies, modes, learned edges and alerts between this node and the others,
// using package gossip. A node without a cluster has a nil [Member], which behaves like a cluster of one.
package cluster

import (
	"context"
	"fmt"
	"net/netip"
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
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/node/share/kubesync"
	"github.com/bulkhead-firewall/bulkhead/internal/version"
)

// Member is this node as a member of a cluster. It connects the gossip state with the other components. Each of its
// parts owns its state and lock.
type Member struct {
	*gossip.Cluster
	reporter

	cfg        *config.Config
	settings   config.Cluster
	store      *store.Store
	index      *identity.Index
	audit      *auditing.Log
	desired    *desired.State
	setup      *netsetup.Baseline
	dataplane  *dataplane.Manager
	observer   *observe.Observer
	kubernetes *kubesync.API
	inventory  *kubesync.Inventory
	hub        *fanout.Hub
	calls      calls
	journal    *journal

	// Workloads and nodes.
	announced  atomic.Bool // this node's own endpoints are published
	publishing sync.Mutex  // held while they are read and published, so that updates keep their order
	applying   sync.Mutex  // held while changes of other nodes are applied to the index
	claims     *claims
	absences   *absences
	hosts      hosts
	starts     starts
	excluded   []string          // see noteExcluded; used only by routineCluster
	newKeys    chan gossip.Alarm // of known nodes that present another key

	// Policies and modes.
	queue        *keyQueue
	partial      partialChanges
	refusals     *refusals
	rollout      *rollout
	propagation  convergence
	modesChanged chan struct{} // size 1: a mode or the emergency switch was received

	// Learned edges.
	edges      *ownEdges
	remote     remoteEdges
	departures departures

	ready   chan struct{} // closed when this node can serve requests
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
	j := &journal{reporter: r, store: e.Store, dirty: make(chan struct{}, 1)}
	c := &Member{
		reporter:     r,
		cfg:          e.Config,
		settings:     *e.Config.Cluster,
		store:        e.Store,
		index:        e.Index,
		audit:        e.Audit,
		hub:          e.Hub,
		desired:      desired,
		setup:        setup,
		dataplane:    dp,
		observer:     observer,
		kubernetes:   kubernetes,
		inventory:    inventory,
		journal:      j,
		claims:       newClaims(r, e.Config.Cluster.NodePodBlocks),
		absences:     newAbsences(),
		starts:       starts{byWorkload: map[string]*start{}},
		newKeys:      make(chan gossip.Alarm, 16),
		queue:        newKeyQueue(),
		partial:      partialChanges{reporter: r, byWriter: map[string]partialChange{}},
		refusals:     newRefusals(r),
		rollout:      newRollout(),
		modesChanged: make(chan struct{}, 1),
		edges:        newOwnEdges(r, observer, j),
		ready:        make(chan struct{}),
	}
	c.registerCalls()
	return c
}

// followEvery is the interval at which membership is polled, because a dead node sends nothing.
const followEvery = time.Second

// Join restores the stored cluster state and starts to contact the other nodes.
func (c *Member) Join(ctx context.Context) error {
	if c == nil {
		return nil
	}
	c.life, c.cancel = context.WithCancel(ctx)
	conf, err := c.gossipConfig()
	if err != nil {
		return fmt.Errorf("cluster %s: %w", c.settings.Name, err)
	}
	if conf.Stored, err = c.store.Snapshot(); err != nil {
		c.log.Error("the stored cluster state is not usable; it is fetched from other nodes", "err", err)
	}
	c.Cluster, err = gossip.Join(ctx, conf)
	if err != nil && conf.Stored != nil {
		// Retry without the stored state. If that was not the cause, the same error is returned again.
		firstErr := err
		conf.Stored = nil
		if c.Cluster, err = gossip.Join(ctx, conf); err == nil {
			c.log.Error("the stored cluster state is not usable; it is fetched from other nodes", "err", firstErr)
		}
	}
	if err != nil {
		return fmt.Errorf("cluster %s: %w", c.settings.Name, err)
	}
	if conf.Stored == nil {
		c.desired.WantHistory()
	}
	if len(conf.Keyring) == 0 {
		c.health.Warn("cluster keys", "the cluster's messages are not encrypted: "+
			"anyone who can reach the port can read them and write policies; set cluster.keyFile")
	}
	c.warnIfNotJoined()
	if err := c.replay(); err != nil {
		c.log.Error("publishing changes that a crash interrupted", "err", err)
	}
	return nil
}

// warnIfNotJoined sets a warning while the node has no network for gossip.
func (c *Member) warnIfNotJoined() {
	err := c.Waits()
	c.health.WarnIf("cluster network", err != nil,
		"cluster %s is not joined yet: %v; rules are active as they were stored", c.settings.Name, err)
}

// CatchUp applies the stored and newly received state. Call it before any rules are compiled.
func (c *Member) CatchUp(ctx context.Context) {
	if c == nil {
		return
	}
	c.applyChanges()
	c.followAll(ctx)
	c.edges.restore(c.State)
	close(c.ready)
}

// whenReady wraps a handler so that it waits until this node is ready.
func (c *Member) whenReady(h gossip.Handler) gossip.Handler {
	return func(ctx context.Context, from string, body []byte) ([]byte, error) {
		select {
		case <-c.ready:
			return h(ctx, from, body)
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func (c *Member) gossipConfig() (gossip.Config, error) {
	conf := gossip.Config{
		Node:      c.cfg.Node,
		Label:     c.settings.Name,
		Bind:      c.settings.Bind,
		Advertise: c.settings.Advertise,
		Seeds:     c.settings.Seeds,
		Blocks:    c.settings.NodePodBlocks,
		Version:   version.Release(),
		Log:       c.log,
		Now:       c.now,
		Handlers:  map[string]gossip.Handler{},
		Check:     c.desired.Signing.CheckRecord,
		Trust:     c.desired.Signing.Hash(),
		Alarm:     c.onAlarm,
		Orphaned:  c.departures.add,
	}
	for name, handle := range c.hub.Handlers() {
		conf.Handlers[name] = c.whenReady(handle)
	}
	if c.cfg.Kubernetes != nil {
		anyLabels := func(identity.Labels) bool { return true }
		conf.Nodes = func() []netip.Addr { return c.index.View().NodesWith(anyLabels) }
	}
	var err error
	if conf.Key, err = nodeKey(c.cfg.StateDir); err != nil {
		return conf, err
	}
	if file := c.settings.KeyFile; file != "" {
		if conf.Keyring, err = readKeyring(file); err != nil {
			return conf, err
		}
		conf.KeysChanged = func(keys [][]byte) error { return writeKeyring(file, keys) }
	}
	return conf, nil
}

// routineCluster applies changes from other nodes until ctx ends.
func (c *Member) routineCluster(ctx context.Context) error {
	if err := store.ReadValue(c.store, store.ExcludedNodes, &c.excluded); err != nil {
		c.log.Warn("excluded nodes not restored", "err", err)
	}
	tick := aligned.Tick(followEvery)
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-c.State.Changed():
			c.applyChanges()
		case alarm := <-c.newKeys:
			c.checkNewKey(ctx, alarm)
		case <-tick:
			tick = aligned.Tick(followEvery)
			c.noteExcluded(c.checkMembers())
			c.warnIfNotJoined()
			c.warnIfUDPBlocked()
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
	c.journal.markDirty()
	var endpoints []gossip.Change
	var keys []gossip.ID
	for _, x := range changes {
		switch {
		case x.Owner == "":
			keys = append(keys, gossip.ID{Class: x.Class, Key: x.Key})
		case x.Kind == gossip.Endpoints:
			endpoints = append(endpoints, x)
		}
	}
	c.noteModes(keys)
	c.receiveEndpoints(endpoints)
	c.queue.add(keys...)
}

// Run exchanges changes with the other nodes until ctx ends.
func (c *Member) Run(ctx context.Context) error {
	if c == nil {
		return nil
	}
	routineJournal := func(ctx context.Context) error { return c.journal.run(ctx, c.State) }
	return routine.Group(ctx, c.routineCluster, c.routineReplicatedKeys, c.routineSwitch, c.routineEdges, c.routineHandover,
		c.routineEnded, c.routineSetup, c.routineSharedAlerts, routineJournal)
}
