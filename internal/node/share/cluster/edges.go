package cluster

import (
	"context"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/observe"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/share/edgeshare"
)

// sharedEdges connects package edgeshare with the gossip state.
type sharedEdges struct {
	own *edgeshare.Own
	all *edgeshare.Index

	publishing sync.Mutex  // held while entries are taken and written, so that they keep their order
	overflowed atomic.Bool // edges were archived, and other nodes were not notified yet
}

func newSharedEdges(r reporter, observer *observe.Observer) *sharedEdges {
	all := edgeshare.NewIndex(r.node, observer, r.log)
	return &sharedEdges{own: edgeshare.NewOwn(r.node, all), all: all}
}

// ShareEdges queues changed and removed local edges for publication.
func (c *Member) ShareEdges(changed []flow.Edge, removed []flow.Key) {
	if c != nil {
		c.edges.own.Queue(changed, removed)
	}
}

// routineEdges publishes edges until ctx ends.
func (c *Member) routineEdges(ctx context.Context) error {
	return routine.Every(ctx, observe.EdgeShareInterval, func() {
		c.publishEdges()
		c.warnIfNearlyFull()
	})
}

// publishEdges publishes the queued changes, and archives the edges that cannot be published.
func (c *Member) publishEdges() {
	s := c.edges
	s.publishing.Lock()
	defer s.publishing.Unlock()
	s.all.Sync(c.State)
	entries, overflow := s.own.Take(time.Now())
	if len(entries) > 0 {
		if _, err := c.State.Write(gossip.Edges, entries...); err != nil {
			c.log.Warn("edges archived instead of published", "err", err)
			overflow = append(overflow, s.all.Decode(entries)...)
		}
		c.gossipJournal.markDirty()
	}
	if archived := c.observer.Merge(overflow); archived {
		s.overflowed.Store(true)
	}
}

// RemoteEdges returns the edges of other nodes, after archiving those of forgotten ones. The caller must not modify them.
func (c *Member) RemoteEdges() []flow.Edge {
	if c == nil {
		return nil
	}
	c.edges.all.Sync(c.State)
	edges := c.edges.all.Edges()
	c.archiveDeparted() // afterwards, so that it includes every node that the edges lack
	return edges
}

// RemoteEdgesVersion returns a value that changes with the edges of other nodes, as of the last call of RemoteEdges.
func (c *Member) RemoteEdgesVersion() string {
	if c == nil {
		return ""
	}
	return strconv.FormatUint(c.edges.all.Version(), 10)
}

// Observers returns the other nodes that publish observations.
func (c *Member) Observers() map[string]bool {
	if c == nil {
		return nil
	}
	out := map[string]bool{}
	for _, owner := range c.State.Owners() {
		out[owner] = owner != c.cfg.Node
	}
	return out
}
