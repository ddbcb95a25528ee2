package cluster

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/learned"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/observe"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
)

// Each node publishes its edges. Counters need not be exact, so an edge is published when it is new, gets its first
// allowed or denied connection, doubles its count, or is active and older than edgesRefresh.

const (

	// edgeBatch limits the edges published in one interval, so that a burst does not delay endpoints and policies.
	edgeBatch = 64
	// edgesRefresh is the interval at which an active edge is published again.
	edgesRefresh = 10 * time.Minute
	// maxSharedEdges limits the edges that one node publishes; each takes about 500 bytes on every node.
	// Further edges go to the archive, which holds one copy for all nodes.
	maxSharedEdges = 4096
	// maxSharedKey is the limit of package gossip for a key, in bytes.
	maxSharedKey = 512
)

// edges tracks the edges that this node publishes and those that it has received.
type edges struct {
	mu            sync.Mutex
	shared        map[string]sharedEdge // by key; limited by maxSharedEdges
	due           map[string]flow.Edge  // changed edges; limited by the size of the graph
	gone          map[string]bool
	remote        []flow.Edge
	remoteVersion string // the versions of the node states from which known was built

	overflowed atomic.Bool // edges were archived, and other nodes were not notified yet
}

// sharedEdge is the published state of an edge.
type sharedEdge struct {
	traits          edgeTraits
	count, activity uint64
	last            time.Time
}

// edgeTraits are the properties that are published whenever they change, because review, readiness and previews depend
// on them.
type edgeTraits struct {
	allowed, denied, would, early bool
	decided                       int64
	clients, servers, vips, times int
	addrs                         int
}

func sharedOf(e *flow.Edge) sharedEdge {
	members := func(l flow.Earliest[flow.Member]) int {
		if l.More {
			return resolve.NamedMembers + 1
		}
		return min(len(l.Items), resolve.NamedMembers+1)
	}
	return sharedEdge{count: e.Count() + e.WouldDeny() + e.Denied(), activity: e.Activity, last: e.Last, traits: edgeTraits{
		allowed: e.Allowed(), denied: e.Denied() > 0, would: e.WouldDeny() > 0, early: e.Early, decided: e.Decision.At.UnixNano(),
		clients: members(e.Clients), servers: members(e.Servers), vips: len(e.VIPs.Items), times: len(e.Times), addrs: len(e.Addrs.Items),
	}}
}

// needsUpdate reports whether an edge has changed enough to be published again.
func (t sharedEdge) needsUpdate(e *flow.Edge) bool {
	now := sharedOf(e)
	refresh := min(edgesRefresh, max(t.last.Sub(e.First), time.Minute/2)) // young edges are refreshed sooner
	return now.traits != t.traits || now.count >= 2*t.count || now.activity > t.activity+t.activity/4 || now.last.Sub(t.last) >= refresh
}

// ShareEdges queues changed and removed local edges for publication.
func (c *Member) ShareEdges(changed []flow.Edge, removed []flow.Key) {
	if c == nil {
		return
	}
	c.edges.mu.Lock()
	defer c.edges.mu.Unlock()
	for _, k := range removed {
		delete(c.edges.due, k.ID())
		c.edges.gone[k.ID()] = true
	}
	for i := range changed {
		id := changed[i].Key.ID()
		delete(c.edges.gone, id)
		if changed[i].Unanswered() && changed[i].AtClient.Heard != 0 {
			// Do not publish a scan between local workloads, because it would displace real edges.
			delete(c.edges.due, id)
			if _, published := c.edges.shared[id]; published {
				c.edges.gone[id] = true
			}
			continue
		}
		if t, published := c.edges.shared[id]; !published || t.needsUpdate(&changed[i]) {
			c.edges.due[id] = changed[i]
		}
	}
}

// routineEdges publishes edges until ctx ends.
func (c *Member) routineEdges(ctx context.Context) error {
	return routine.Every(ctx, observe.EdgeShareInterval, func() { c.publishEdges(edgeBatch) })
}

// openEdges reconciles the published edges with the restored graph.
func (c *Member) openEdges() {
	c.ShareEdges(c.observer.Graph.Edges(), nil)
	c.edges.mu.Lock()
	defer c.edges.mu.Unlock()
	for _, e := range c.State.Entries(c.cfg.Node, gossip.Edges) {
		if _, still := c.edges.due[e.Key]; !still {
			c.edges.gone[e.Key], c.edges.shared[e.Key] = true, sharedEdge{}
		} else if was, err := flow.DecodeEdge(e.Value); err == nil {
			c.edges.shared[e.Key] = sharedOf(&was)
		}
	}
}

// publishEdges publishes up to limit queued changes, and archives the edges that cannot be published.
func (c *Member) publishEdges(limit int) {
	c.edges.mu.Lock()
	defer c.edges.mu.Unlock()
	list, overflow := c.edges.takeLocked(limit)
	if len(list) > 0 {
		if _, err := c.State.Write(gossip.Edges, list...); err != nil {
			c.log.Warn("edges archived instead of published", "err", err)
			overflow = append(overflow, c.decodeEdges(list)...)
		}
		c.markDirty()
	}
	if c.observer.Merge(overflow) {
		c.edges.overflowed.Store(true)
	}
}

func (s *edges) takeLocked(limit int) (list []gossip.Entry, overflow []flow.Edge) {
	for id := range s.gone {
		delete(s.gone, id)
		if _, shared := s.shared[id]; shared {
			delete(s.shared, id)
			list = append(list, gossip.Entry{Key: id})
		}
	}
	for id, e := range s.due {
		if len(list) >= limit {
			break
		}
		delete(s.due, id)
		switch t, shared := s.shared[id]; {
		case shared && !t.needsUpdate(&e):
		case !shared && len(s.shared) >= maxSharedEdges || len(id) > maxSharedKey:
			overflow = append(overflow, e)
		default:
			if value, err := flow.EncodeEdge(learned.Abridged(e)); err == nil { // an edge that cannot be encoded cannot be stored either, which the store reports
				s.shared[id] = sharedOf(&e)
				list = append(list, gossip.Entry{Key: id, Value: value})
			}
		}
	}
	return list, overflow
}

// RemoteEdges returns the edges of other nodes. The caller must not modify them.
func (c *Member) RemoteEdges() []flow.Edge {
	if c == nil {
		return nil
	}
	var versions strings.Builder
	var owners []string
	for _, h := range c.State.Heads() {
		if h.Kind == gossip.Edges && h.Owner != c.cfg.Node {
			fmt.Fprintf(&versions, "%q %d.%d\n", h.Owner, h.Version.Epoch, h.Version.Seq)
			owners = append(owners, h.Owner)
		}
	}
	c.archiveDeparted()
	fmt.Fprint(&versions, c.observer.ArchiveVersion())
	c.edges.mu.Lock()
	defer c.edges.mu.Unlock()
	if c.edges.remoteVersion == versions.String() {
		return c.edges.remote
	}
	merged := flow.NewGraph(learned.ClusterLimits)
	for _, owner := range owners {
		merged.Restore(c.decodeEdges(c.State.Entries(owner, gossip.Edges)))
	}
	c.edges.remote, c.edges.remoteVersion = merged.Edges(), versions.String()
	return c.edges.remote
}

// decodeEdges skips invalid and obsolete edges.
func (c *Member) decodeEdges(entries []gossip.Entry) (out []flow.Edge) {
	for _, entry := range entries {
		if e, err := flow.DecodeEdge(entry.Value); err != nil || e.Key.ID() != entry.Key {
			c.log.Debug("edge refused", "edge", entry.Key, "err", err)
		} else if c.observer.Accepts(&e) {
			out = append(out, e)
		}
	}
	return out
}

// RemoteEdgesVersion returns a value that changes with the edges of other nodes.
func (c *Member) RemoteEdgesVersion() string {
	if c == nil {
		return ""
	}
	c.edges.mu.Lock()
	defer c.edges.mu.Unlock()
	return c.edges.remoteVersion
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
