package gossip

import (
	"context"
	"math/rand/v2"
	"time"
)

// broadcast queues a message for all nodes.
func (g *Cluster) broadcast(name string, full, brief []byte) {
	if !g.canRead(uint8(g.commonProtocol.Load()), full) {
		return // an older node would reject it; newer ones get it by anti-entropy
	}
	if brief != nil {
		brief = g.frame(brief)
	}
	g.queue.Add(name, g.frame(full), brief)
	g.ticks.wake()
}

// receive handles received messages sequentially.
func (g *Cluster) receive(ctx context.Context) {
	for {
		f, ok := g.inbox.next(ctx)
		if !ok {
			return
		}
		g.noteMessage(f.from)
		if err := g.handle(ctx, f); err != nil {
			g.refuse(f.from, err)
		}
	}
}

func (g *Cluster) handle(ctx context.Context, f frame) error {
	switch f.kind() {
	case msgRequest:
		return g.onRequest(ctx, f)
	case msgResponse:
		return g.onResponse(f)
	}
	replies, err := g.State.receiveFrom(sender{f.from, g.readsBundles(f.from)}, f.message)
	for _, r := range replies {
		g.reply(f.from, r)
	}
	return err
}

// send delivers replies, over TCP.
func (g *Cluster) send(ctx context.Context, replies <-chan outgoing) {
	for {
		select {
		case <-ctx.Done():
			return
		case o := <-replies:
			node := g.member(o.to)
			if node == nil || !g.canRead(node.DMax, o.message) {
				g.counts.Unsent.Add(1)
				continue
			}
			if err := g.list.Load().SendReliable(node, g.frame(o.message)); err != nil {
				g.counts.Unsent.Add(1)
				g.log.Debug("a reply was not delivered", "node", o.to, "err", err)
			}
		}
	}
}

// exchange periodically starts anti-entropy with a random member. The other periodic checks share its wakeups.
func (g *Cluster) exchange(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(Exchange/2 + rand.N(Exchange)):
		}
		g.reap()
		g.followAddress(ctx)
		if node := g.randomMember(); node != nil {
			g.sendSummary(node)
		}
	}
}
