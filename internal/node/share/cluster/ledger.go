package cluster

import (
	"context"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/fanout"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
)

// A node publishes its additions to the ledger next to its edges, where earlier releases skip them and they delay no
// workload. Every node merges them when they arrive, so they are withdrawn soon.

const (
	// updatesKey is the key prefix of a batch of updates. No edge ID begins with "@".
	updatesKey = "@news "
	// newsSlots is the number of batches that stay published. A node that misses more gets them from its next pull.
	newsSlots = 8
	// newsPause is the least time between two batches, and newsLife the time after the last one until all are withdrawn.
	newsPause = 500 * time.Millisecond
	newsLife  = time.Minute

	// recipients is the number of nodes that fetch the ledger of a stopping daemon, and recipientsWait how long that may take.
	recipients     = 3
	recipientsWait = time.Second
)

// routineNews publishes the additions to the ledger until ctx ends.
func (c *Member) routineNews(ctx context.Context) error {
	var withdraw <-chan time.Time
	for slot := 0; ; {
		select {
		case <-ctx.Done():
			return nil
		case <-withdraw:
			for i := range newsSlots {
				c.writeNews(i, nil)
			}
		case <-c.ledger.HasUpdates():
			batch, overflowed := c.ledger.TakeUpdates()
			if overflowed {
				c.edges.overflowed.Store(true) // routineArchiveSync makes the others pull
			}
			if batch != nil {
				c.writeNews(slot, batch)
				slot = (slot + 1) % newsSlots
				withdraw = time.After(newsLife)
				routine.Sleep(ctx, newsPause)
			}
		}
	}
}

// writeNews publishes a batch; nil withdraws the one in that slot.
func (c *Member) writeNews(slot int, batch []byte) {
	_, err := c.State.Write(gossip.Edges, gossip.Entry{Key: updatesKey + strconv.Itoa(slot), Value: batch})
	c.health.WarnIf("cluster ledger", err != nil, "this node's evidence and alerts reach other nodes late: %v", err)
	c.gossipJournal.markDirty()
}

// receiveUpdates merges a changed entry of a node's edges if it is a batch of updates.
func (c *Member) receiveUpdates(x gossip.Change) {
	if !strings.HasPrefix(x.Key, updatesKey) {
		return
	}
	if batch, exists := c.State.Entry(x.Owner, gossip.Edges, x.Key); exists {
		c.ledger.Receive(batch)
	}
}

// offerLedger makes a few nodes fetch the ledger before this daemon stops, because its last updates may not reach them.
func (c *Member) offerLedger() {
	nodes, _ := c.Peers()
	if c.ledger.Sum() == 0 {
		return
	}
	rand.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	ctx, cancel := context.WithTimeout(c.life, recipientsWait)
	defer cancel()
	fanout.Each(ctx, nodes[:min(len(nodes), recipients)], func(ctx context.Context, node string) { _, _ = c.calls.offer.Ask(ctx, node, nil) })
}
