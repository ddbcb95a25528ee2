package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/node/base/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/observe"
)

// Each node publishes its edges. Counters need not be exact, so an edge is published when it is new, gets its first
// allowed or denied connection, doubles its count, or is active and older than edgesRefresh.

const (

	// edgeBatch limits the edges published in one interval, so that a burst does not delay endpoints and policies.
	edgeBatch = 64
	// edgesRefresh is how old what was told of a living edge may be.
	edgesRefresh = 10 * time.Minute
	// maxSharedEdges limits the edges that one node publishes; each takes about 500 bytes on every node.
	maxSharedEdges = 4096
	// maxRemoteEdges limits the edges read from all other nodes.
	maxRemoteEdges = 65_536
	// namedMembers limits the workloads that are named with an edge.
	namedMembers = 4
)

// edges tracks the edges that this node publishes and those that it has received.
type edges struct {
	mu      sync.Mutex
	shared  map[string]sharedEdge // by key; bounded by maxSharedEdges
	due     map[string]flow.Edge  // that changed; bounded by the graph
	gone    map[string]bool
	beyond  uint64 // that found no room
	known   []flow.Edge
	knownOf string // versions of the node states that known is of
}

// sharedEdge is the published state of an edge.
type sharedEdge struct {
	count                  uint64
	allowed, denied, would bool
	decided                time.Time
	last                   time.Time
}

func sharedOf(e *flow.Edge) sharedEdge {
	return sharedEdge{count: e.Count() + e.WouldDeny() + e.Denied(), allowed: e.Allowed(), denied: e.Denied() > 0, would: e.WouldDeny() > 0, decided: e.Decision.At, last: e.Last}
}

// worth reports whether an edge has changed enough to be published again.
func (t sharedEdge) worth(e *flow.Edge) bool {
	now := sharedOf(e)
	return now.allowed != t.allowed || now.denied != t.denied || now.would != t.would || !now.decided.Equal(t.decided) || now.count >= 2*t.count || now.last.Sub(t.last) >= edgesRefresh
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
			// A scan between workloads of this node would take the room of edges. What was held for it is told.
			delete(c.edges.due, id)
			if _, told := c.edges.shared[id]; told {
				c.edges.gone[id] = true
			}
			continue
		}
		if t, told := c.edges.shared[id]; !told || t.worth(&changed[i]) {
			c.edges.due[id] = changed[i]
		}
	}
}

// routineEdges publishes edges until ctx ends.
func (c *Member) routineEdges(ctx context.Context) error {
	c.openEdges()
	return routine.Every(ctx, observe.EdgeShareInterval, c.publishEdges)
}

// openEdges reconciles the published edges with the restored graph.
func (c *Member) openEdges() {
	c.ShareEdges(c.observer.Graph.Edges(), nil)
	c.edges.mu.Lock()
	defer c.edges.mu.Unlock()
	for _, e := range c.State.Entries(c.cfg.Node, gossip.Edges) {
		if _, still := c.edges.due[e.Key]; !still {
			c.edges.gone[e.Key] = true
		} else if was, err := decodeSharedEdge(e.Value); err == nil {
			c.edges.shared[e.Key] = sharedOf(&was)
		}
	}
}

// publishEdges publishes one batch of queued edges.
func (c *Member) publishEdges() {
	c.edges.mu.Lock()
	defer c.edges.mu.Unlock()
	var list []gossip.Entry
	for id := range c.edges.gone {
		delete(c.edges.gone, id)
		delete(c.edges.shared, id)
		if list = append(list, gossip.Entry{Key: id}); len(list) >= edgeBatch {
			break
		}
	}
	for id, e := range c.edges.due {
		if len(list) >= edgeBatch {
			break
		}
		delete(c.edges.due, id)
		t, told := c.edges.shared[id]
		if told && !t.worth(&e) {
			continue
		}
		if !told && len(c.edges.shared) >= maxSharedEdges {
			c.edges.beyond++
			continue
		}
		value, err := encodeSharedEdge(e)
		if err != nil {
			continue // an edge that cannot be stored either; the store says so
		}
		c.edges.shared[id] = sharedOf(&e)
		list = append(list, gossip.Entry{Key: id, Value: value})
	}
	if len(list) == 0 {
		return
	}
	_, err := c.State.Write(gossip.Edges, list...)
	text := ""
	if err != nil {
		text = fmt.Sprintf("edges that this node saw are not told to others: %v", err)
	}
	c.health.Warn("cluster edges", text)
	c.markDirty()
}

// encodeSharedEdge encodes an edge with only a few of its workloads.
func encodeSharedEdge(e flow.Edge) ([]byte, error) {
	e.Clients.Items = slices.Clone(e.Clients.Items[:min(len(e.Clients.Items), namedMembers)])
	e.Servers.Items = slices.Clone(e.Servers.Items[:min(len(e.Servers.Items), namedMembers)])
	return flow.EncodeEdge(e)
}

func decodeSharedEdge(value []byte) (flow.Edge, error) {
	e, err := flow.DecodeEdge(value)
	if err == nil && strings.ContainsFunc(e.Key.String(), unicode.IsControl) {
		err = fmt.Errorf("edge %q: control characters", e.Key.String())
	}
	return e, err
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
	c.edges.mu.Lock()
	defer c.edges.mu.Unlock()
	if c.edges.knownOf == versions.String() {
		return c.edges.known
	}
	var all []flow.Edge
	for _, owner := range owners {
		for _, entry := range c.State.Entries(owner, gossip.Edges) {
			e, err := decodeSharedEdge(entry.Value)
			if err != nil || e.Key.ID() != entry.Key || len(all) >= maxRemoteEdges {
				c.log.Debug("edge refused", "node", owner, "edge", entry.Key, "err", err)
				continue
			}
			all = append(all, e)
		}
	}
	c.edges.known, c.edges.knownOf = all, versions.String()
	return all
}

// RemoteEdgesVersion returns a value that changes with the edges of other nodes.
func (c *Member) RemoteEdgesVersion() string {
	if c == nil {
		return ""
	}
	c.edges.mu.Lock()
	defer c.edges.mu.Unlock()
	return c.edges.knownOf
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
