package cluster

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/fanout"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/rpc"
)

// Edges and policy history outlive the node that recorded them. Every node archives the edges of a node that
// leaves, and a node that joins copies the archive, the ledger, the stopped services and the policy history from the others.

const (
	// archiveSyncEvery is the interval at which the archive is compared with a random node's. After a change of
	// membership, or a generation that combines changes, it starts at followEvery and doubles.
	archiveSyncEvery = 5 * time.Minute
	// offerEvery limits how often other nodes are notified of edges beyond this node's quota.
	offerEvery = time.Minute
)

// departures queues the edges of forgotten nodes. Package gossip reports them under its locks.
type departures struct {
	mu      sync.Mutex
	entries []gossip.Entry // limited by the size of the gossip state, and drained every second

	archiving sync.Mutex
	archived  map[string]gossip.Version // of nodes that are down
}

func (d *departures) add(entries []gossip.Entry) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.entries = append(d.entries, entries...)
}

func (d *departures) take() []gossip.Entry {
	d.mu.Lock()
	defer d.mu.Unlock()
	entries := d.entries
	d.entries = nil
	return entries
}

// archiveDeparted moves the queued edges into the archive. The lock makes it wait for edges that another call has taken.
func (c *Member) archiveDeparted() {
	c.departures.archiving.Lock()
	defer c.departures.archiving.Unlock()
	c.observer.Merge(c.edges.all.Decode(c.departures.take()))
}

// archiveAbsent archives the edges of nodes that are down, so that a peer can fetch them. A peer that never met a node
// does not accept its signed state, so the archive is the only way to pass its edges on. except lists the nodes whose
// edges the peer already has.
func (c *Member) archiveAbsent(except []string) {
	d := &c.departures
	d.archiving.Lock()
	archived := map[string]gossip.Version{} // a new map drops the nodes that have returned
	for _, node := range c.absentOwners() {
		archived[node] = d.archived[node]
		if v := c.State.Version(node, gossip.Edges); v != archived[node] && !slices.Contains(except, node) {
			d.add(c.State.Entries(node, gossip.Edges))
			archived[node] = v
		}
	}
	d.archived = archived
	d.archiving.Unlock()
	c.archiveDeparted()
}

// OfferEdges makes all reachable nodes fetch this node's edges and archive now. The others do so later.
func (c *Member) OfferEdges(ctx context.Context) {
	if c == nil {
		return
	}
	fanout.Each(ctx, c.others(gossip.Alive), func(ctx context.Context, node string) { _, _ = c.calls.offer.Ask(ctx, node, nil) })
}

func (c *Member) onOffer(ctx context.Context, from string, _ rpc.Raw) (rpc.Raw, error) {
	return nil, c.syncWith(ctx, from)
}

func (c *Member) onArchive(_ context.Context, _ string, request rpc.Raw) (rpc.Raw, error) {
	return c.observer.ServeArchive(request)
}

// routineArchiveSync synchronizes with random nodes until ctx ends.
func (c *Member) routineArchiveSync(ctx context.Context) error {
	var members []string
	var nextSync, nextOffer time.Time
	var combined uint64
	pause := followEvery
	return routine.Every(ctx, followEvery, func() {
		c.archiveDeparted()
		if alive := c.others(gossip.Alive); !slices.Equal(alive, members) || c.desired.LastCombined() != combined {
			members, combined = alive, c.desired.LastCombined()
			nextSync = time.Time{}
			pause = followEvery
		}
		if time.Now().After(nextOffer) {
			overflowed := c.edges.overflowed.Swap(false)
			if overflowed {
				c.OfferEdges(ctx)
				nextOffer = time.Now().Add(offerEvery)
			}
		}
		if len(members) == 0 || time.Now().Before(nextSync) {
			return
		}
		node := members[rand.IntN(len(members))]
		if err := c.syncWith(ctx, node); err != nil {
			c.log.Debug("edges and history not synchronized", "node", node, "err", err)
		}
		nextSync = time.Now().Add(pause)
		pause = min(2*pause, archiveSyncEvery)
	})
}

func (c *Member) syncWith(ctx context.Context, node string) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if err := c.ledger.Pull(ctx, node); err != nil {
		if errors.Is(rpc.AsMissing(node, err).Cause, context.DeadlineExceeded) {
			return err // the node may not have admitted this one yet, and the next request would wait as well
		}
		c.log.Debug("ledger not synchronized", "node", node, "err", err) // as with an earlier release, which has the rest
	}
	if err := c.pullPastServices(ctx, node); err != nil { // before the edges, which carry only the labels of a service
		c.log.Debug("stopped services not copied", "node", node, "err", err)
	}
	if _, err := c.pullEdges(ctx, node, edgesRequest{Absent: c.absentOwners()}); err != nil {
		return err
	}
	request, wanted := c.desired.PolicyHistoryWanted()
	if !wanted {
		request, wanted = c.desired.PartsWanted()
	}
	if !wanted {
		return nil
	}
	policyHistory, err := c.calls.policyHistory.Ask(ctx, node, request)
	if err != nil {
		return err
	}
	return errors.Join(c.desired.AdoptPolicyHistory(request, policyHistory), c.desired.AdoptParts(policyHistory))
}

func (c *Member) onPolicyHistory(_ context.Context, _ string, request desired.PolicyHistoryRequest) (store.PolicyHistory, error) {
	return c.desired.ExportPolicyHistory(request)
}
