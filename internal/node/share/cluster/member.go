// Package cluster replicates identities, policies, modes, learned edges and alerts between this node and the others,
// using package gossip. A node without a cluster has a nil [Member], which behaves like a cluster of one.
package cluster

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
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
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/health"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/node/share/kubesync"
	"github.com/bulkhead-firewall/bulkhead/internal/version"
)

// Member is this node as a member of a cluster.
type Member struct {
	*gossip.Cluster

	cfg        *config.Config
	log        *slog.Logger
	now        func() time.Time
	store      *store.Store
	index      *identity.Index
	alerts     *alerting.Pipeline
	health     *health.Status
	audit      *auditing.Log
	desired    *desired.State
	setup      *netsetup.Baseline
	dataplane  *dataplane.Manager
	observer   *observe.Observer
	kubernetes *kubesync.API
	inventory  *kubesync.Inventory
	hub        *fanout.Hub
	calls      calls
	settings   config.Cluster

	changed chan struct{} // size 1: the state has unsaved changes
	journal journal
	queued  chan struct{} // size 1: queue is not empty

	modesChanged chan struct{} // size 1: a mode or the emergency switch was received

	mu      sync.Mutex
	open    bool                   // this node's own endpoints are published
	expired map[string]bool        // nodes that have been dead for longer than the grace period, whose endpoints are ignored
	absent  map[string]time.Time   // since when each node with endpoints has not been a live member
	queue   map[gossip.ID]struct{} // replicated keys that have yet to be applied
	refused map[gossip.ID]refusedRecord
	alerted map[gossip.ID]gossip.Timestamp // the writes that have already raised an alert
	rollout rollout
	claims  claims

	leaving atomic.Bool // the node leaves the cluster when it is stopped

	propagation convergence
	starts      starts
	hosts       hosts
	edges       edges
	departures  departures
	partial     map[string]partialChange // by writer; used only by routineReplicatedKeys
	excluded    []string                 // see noteExcluded; used only by routineCluster
	applying    sync.Mutex               // held while changes of other nodes are applied to the index
	life        context.Context
	cancel      context.CancelFunc
	tasks       sync.WaitGroup    // requests in progress
	ready       chan struct{}     // closed when this node can serve requests
	newKeys     chan gossip.Alarm // of known nodes that present another key
}

// New creates the Member, or returns nil if none is configured.
func New(e env.Env, alerts *alerting.Pipeline, desired *desired.State, setup *netsetup.Baseline, dp *dataplane.Manager, observer *observe.Observer, kubernetes *kubesync.API, inventory *kubesync.Inventory) *Member {
	if e.Config.Cluster == nil {
		return nil
	}
	c := &Member{
		cfg: e.Config, log: e.Log, now: e.Now, store: e.Store, index: e.Index, alerts: alerts, health: e.Health,
		audit: e.Audit, desired: desired, setup: setup, dataplane: dp, observer: observer, kubernetes: kubernetes, inventory: inventory, hub: e.Hub,
		changed: make(chan struct{}, 1), queued: make(chan struct{}, 1), modesChanged: make(chan struct{}, 1),
		expired: map[string]bool{}, absent: map[string]time.Time{}, queue: map[gossip.ID]struct{}{},
		refused: map[gossip.ID]refusedRecord{}, alerted: map[gossip.ID]gossip.Timestamp{},
		rollout: newRollout(), claims: newClaims(e.Config.Node, e.Config.Cluster.NodePodBlocks), ready: make(chan struct{}), newKeys: make(chan gossip.Alarm, 16),
		partial:  map[string]partialChange{},
		edges:    edges{shared: map[string]sharedEdge{}, due: map[string]flow.Edge{}, gone: map[string]bool{}},
		settings: *e.Config.Cluster, starts: starts{of: map[string]*start{}},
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
	if c.Cluster, err = gossip.Join(ctx, conf); err != nil && conf.Stored != nil {
		// Retry without the stored state. If that was not the cause, the same error is returned again.
		stored := err
		conf.Stored = nil
		if c.Cluster, err = gossip.Join(ctx, conf); err == nil {
			c.log.Error("the stored cluster state is not usable; it is fetched from other nodes", "err", stored)
		}
	}
	if err != nil {
		return fmt.Errorf("cluster %s: %w", c.settings.Name, err)
	}
	if conf.Stored == nil {
		c.desired.WantHistory()
	}
	if len(conf.Keyring) == 0 {
		c.health.Warn("cluster keys", "the cluster's messages are not encrypted: anyone who can reach the port can read them and write policies; set cluster.keyFile")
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
	c.health.WarnIf("cluster network", err != nil, "cluster %s is not joined yet: %v; rules are active as they were stored", c.settings.Name, err)
}

// CatchUp applies the stored and newly received state. Call it before any rules are compiled.
func (c *Member) CatchUp(ctx context.Context) {
	if c == nil {
		return
	}
	c.applyChanges()
	c.followAll(ctx)
	c.openEdges()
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
		Node: c.cfg.Node, Label: c.settings.Name, Bind: c.settings.Bind, Advertise: c.settings.Advertise, Seeds: c.settings.Seeds, Blocks: c.settings.NodePodBlocks,
		Version: version.Release(), Log: c.log, Now: c.now,
		Handlers: map[string]gossip.Handler{},
		Check:    c.desired.Signing.CheckRecord, Trust: c.desired.Signing.Hash(), Alarm: c.onAlarm, Orphaned: c.departures.add,
	}
	for name, handle := range c.hub.Handlers() {
		conf.Handlers[name] = c.whenReady(handle)
	}
	if c.cfg.Kubernetes != nil {
		conf.Nodes = func() []netip.Addr { return c.index.View().NodesWith(func(identity.Labels) bool { return true }) }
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
	c.markDirty()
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
	c.enqueue(keys...)
}

// Run exchanges changes with the other nodes until ctx ends.
func (c *Member) Run(ctx context.Context) error {
	if c == nil {
		return nil
	}
	return routine.Group(ctx, c.routineCluster, c.routineReplicatedKeys, c.routineSwitch, c.routineEdges, c.routineHandover, c.routineEnded, c.routineSetup, c.routineSharedAlerts, c.routineSnapshot)
}
