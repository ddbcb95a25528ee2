package gossip

import "github.com/hashicorp/memberlist"

// ticks keeps an idle node asleep. memberlist polls for broadcasts every [Interval], and waking the process costs a
// hundred times as much as the poll itself. A poll that finds nothing therefore blocks until there may be something to
// send. While it blocks, memberlist's ticker has no receiver and causes no wakeups. The missed tick fires immediately
// afterwards, so a new broadcast waits at most one interval.
type ticks struct {
	pollLimit int           // the size limit that identifies a periodic poll; pings and acks pass a lower one
	pending   chan struct{} // signals that there may be a broadcast
	done      <-chan struct{}
}

// newTicks computes the size limit as (*memberlist.Memberlist).gossip does.
func newTicks(c *memberlist.Config, done <-chan struct{}) ticks {
	const ( // overheads, in bytes
		compound   = 2
		label      = 2
		encryption = 29
	)
	limit := c.UDPBufferSize - compound
	if c.Label != "" {
		limit -= label + len(c.Label)
	}
	if c.Keyring != nil {
		limit -= encryption
	}
	return ticks{pollLimit: limit, pending: make(chan struct{}, 1), done: done}
}

// wake lets memberlist poll again.
func (t *ticks) wake() { signal(t.pending) }

// sleep blocks until wake is called.
func (t *ticks) sleep() {
	select {
	case <-t.pending:
	case <-t.done:
	}
}

// GetBroadcasts is called by memberlist to fill the packet of a poll, a ping or an ack. A poll blocks while there is
// nothing to send; see [ticks].
func (g *Cluster) GetBroadcasts(overhead, limit int) [][]byte {
	out := g.queue.Take(overhead, limit)
	switch {
	case limit != g.ticks.pollLimit: // a ping or an ack
		g.ticks.wake() // memberlist may have queued a message of its own, which it does not signal
	case len(out) == 0:
		g.ticks.sleep()
	}
	return out
}
