package cluster

import (
	"context"
	"fmt"

	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/share/edgeshare"
	"github.com/bulkhead-firewall/bulkhead/internal/version"
)

// Join restores the stored cluster state and starts to contact the other nodes.
func (c *Member) Join(ctx context.Context) error {
	if c == nil {
		return nil
	}
	c.joined = c.now()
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
		c.Cluster, err = gossip.Join(ctx, conf)
		if err == nil {
			c.log.Error("the stored cluster state is not usable; it is fetched from other nodes", "err", firstErr)
		}
	}
	if err != nil {
		return fmt.Errorf("cluster %s: %w", c.settings.Name, err)
	}
	if conf.Stored != nil {
		// The node has begun a new epoch. Store it before its first change, or the start after a crash could begin it again.
		c.gossipJournal.write(c.State, true)
	}
	if _, err := c.State.Write(gossip.Edges, edgeshare.Marker()); err != nil {
		c.log.Error("other nodes will publish every call in full", "err", err)
	}
	if err := c.desired.NoteJoin(conf.Stored != nil); err != nil {
		c.log.Error("the time of joining is not stored", "err", err)
	}
	if conf.Stored == nil {
		c.desired.WantPolicyHistory()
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
	c.edges.own.Restore(c.State.Entries(c.cfg.Node, gossip.Edges), c.observer.Graph.Edges())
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
		Node:       c.cfg.Node,
		Label:      c.settings.Name,
		Bind:       c.settings.Bind,
		Advertise:  c.settings.Advertise,
		Seeds:      c.settings.Seeds,
		Blocks:     c.settings.NodePodBlocks,
		Withhold:   true, // until AnnounceWorkloads
		Version:    version.Release(),
		Log:        c.log,
		Now:        c.now,
		Handlers:   map[string]gossip.Handler{},
		Check:      c.desired.Signing.CheckRecord,
		Urgent:     desired.IsUrgent,
		Trust:      c.desired.Signing.Hash(),
		Alarm:      c.onAlarm,
		Orphaned:   c.departures.add,
		Removed:    c.isRemoved,
		Reassigned: c.isReassigned,
	}
	for name, handle := range c.hub.Handlers() {
		conf.Handlers[name] = c.whenReady(handle)
	}
	if c.cfg.Kubernetes != nil {
		conf.Nodes = c.missingAddrs
	}
	if c.adjust != nil {
		c.adjust(&conf)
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
