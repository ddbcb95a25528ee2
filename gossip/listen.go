package gossip

import (
	"context"
	"fmt"
	"net/netip"
	"time"

	"github.com/hashicorp/memberlist"
)

// At boot, containers start before the network is up, and they can start only while the daemon runs. Join therefore
// waits for the network in the background.
const (
	// firstListenTimeout limits how long Join waits for the seeds to resolve.
	firstListenTimeout = time.Second
	listenEvery        = 500 * time.Millisecond
)

// Waits returns the reason why this node is not listening yet, or nil if it is.
func (g *Cluster) Waits() error {
	if err := g.listenErr.Load(); err != nil {
		return *err
	}
	return nil
}

// listen makes one attempt to listen, and records the outcome for [Cluster.Waits] and [Cluster.Close].
func (g *Cluster) listen(ctx context.Context, conf *memberlist.Config) error {
	if err := g.startMemberlist(ctx, conf); err != nil {
		g.listenErr.Store(&err)
		return err
	}
	g.listenErr.Store(nil)
	close(g.listenDone)
	return nil
}

// startMemberlist determines this node's address and binds its ports.
func (g *Cluster) startMemberlist(ctx context.Context, conf *memberlist.Config) error {
	if g.config.Transport == nil {
		if hasOnlyIPv6(g.config.Bind.Addr()) {
			g.config.Bind = netip.AddrPortFrom(netip.IPv6Unspecified(), g.config.Bind.Port())
			conf.BindAddr = g.config.Bind.Addr().String()
		}
		at, err := advertised(ctx, &g.config)
		if err != nil {
			return fmt.Errorf("gossip: join: %w", err)
		}
		if !g.config.Advertise.IsValid() && g.config.Bind.Addr().IsUnspecified() {
			g.log.Info("others reach this node at", "address", at)
		}
		conf.AdvertiseAddr = at.Addr().String()
		conf.AdvertisePort = int(at.Port())
	}
	return g.createMemberlist(conf)
}

// createMemberlist binds the ports, and makes the new memberlist the current one.
func (g *Cluster) createMemberlist(conf *memberlist.Config) error {
	g.current = &instance{cluster: g, config: conf}
	conf.Events = g.current
	t, err := g.newTransport(conf)
	if err != nil {
		return fmt.Errorf("gossip: join: listen on %s: %w", g.config.Bind, err)
	}

	conf.Transport = t
	list, err := memberlist.Create(conf)
	if err != nil {
		if g.config.Transport == nil {
			_ = t.Shutdown() // it never fails
		}
		return fmt.Errorf("gossip: join: listen on %s: %w", g.config.Bind, err)
	}
	g.list.Store(list)
	return nil
}

// awaitNetwork retries until this node listens.
func (g *Cluster) awaitNetwork(ctx context.Context, conf *memberlist.Config) {
	for {
		select {
		case <-ctx.Done():
			close(g.listenDone)
			return
		case <-time.After(listenEvery):
		}
		if err := g.listen(ctx, conf); err == nil {
			g.startNetworkTasks(ctx)
			return
		}
	}
}

// startNetworkTasks starts the tasks that need the network.
func (g *Cluster) startNetworkTasks(ctx context.Context) {
	for range senders {
		g.run(ctx, func(ctx context.Context) { g.send(ctx, g.outbox.main) })
		g.run(ctx, func(ctx context.Context) { g.send(ctx, g.outbox.edges) })
	}
	g.run(ctx, g.exchange)
	g.run(ctx, g.catchUp)
	g.run(ctx, g.rejoin)
	g.run(ctx, g.checkClashes)
}
