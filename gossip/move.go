package gossip

import (
	"context"
	"net/netip"
	"slices"
	"sync/atomic"

	"github.com/hashicorp/memberlist"
)

// memberlist cannot change the address of a node. A node that has lost its detected address therefore replaces its
// memberlist, and keeps its state. The other members accept the new address once the old one has failed; see clash.go.

// instance is one memberlist of this node. It passes on the events of that memberlist until it is replaced, because
// the timers of a memberlist outlast its shutdown.
type instance struct {
	cluster  *Cluster
	config   *memberlist.Config
	replaced atomic.Bool
}

func (in *instance) NotifyJoin(n *memberlist.Node)   { in.pass(in.cluster.NotifyJoin, n) }
func (in *instance) NotifyUpdate(n *memberlist.Node) { in.pass(in.cluster.NotifyUpdate, n) }
func (in *instance) NotifyLeave(n *memberlist.Node)  { in.pass(in.cluster.NotifyLeave, n) }

func (in *instance) pass(notify func(*memberlist.Node), n *memberlist.Node) {
	if !in.replaced.Load() {
		notify(n)
	}
}

// followAddress moves this node to a newly detected address if the host no longer has the advertised one.
func (g *Cluster) followAddress(ctx context.Context) {
	isDetected := g.config.Transport == nil && !g.config.Advertise.IsValid() && g.config.Bind.Addr().IsUnspecified()
	if !isDetected {
		return
	}
	old, _ := netip.ParseAddr(g.current.config.AdvertiseAddr) // it was formatted from an address
	if g.Waits() == nil && isOwnAddress(old) {
		return
	}
	at, err := advertised(ctx, &g.config)
	if err != nil {
		return // the host has no address now, and may get the same one again
	}

	g.log.Info("the address of this node has changed", "address", at, "before", old)
	if err := g.moveTo(ctx, at.Addr()); err != nil {
		g.listenErr.Store(&err) // the next call tries again
		return
	}
	g.listenErr.Store(nil)
}

// moveTo replaces the memberlist by one that advertises another address.
func (g *Cluster) moveTo(ctx context.Context, addr netip.Addr) error {
	g.moving.Lock()
	defer g.moving.Unlock()
	if ctx.Err() != nil || g.leaving.Load() {
		return nil
	}
	g.current.replaced.Store(true)
	_ = g.list.Load().Shutdown() // it only logs its errors
	g.ticks.wake()               // ends its pending poll

	// The new memberlist knows no other node. As dead members they are contacted again, and keep their endpoints.
	for _, m := range g.Members() {
		if node := g.member(m.Node); node != nil && m.Node != g.config.Node {
			g.setStatus(node, Dead)
		}
	}
	defer signal(g.memberDied)

	conf := *g.current.config
	conf.AdvertiseAddr = addr.String()
	return g.createMemberlist(&conf)
}

// isOwnAddress reports whether this host has an address. It reports true if that cannot be determined.
func isOwnAddress(a netip.Addr) bool {
	if from, _ := sourceTo(a); from == a { // much cheaper than listing all interfaces, but fails for a secondary address
		return true
	}
	own, err := interfaceAddrs()
	return err != nil || slices.Contains(own, a)
}
