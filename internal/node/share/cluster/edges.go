package cluster

import (
	"context"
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

// ownEdges tracks the edges that this node publishes.
type ownEdges struct {
	reporter
	observer *observe.Observer
	journal  *journal

	mu     sync.Mutex
	shared map[string]sharedEdge // by key; limited by maxSharedEdges
	due    map[string]flow.Edge  // changed edges; limited by the size of the graph
	gone   map[string]bool       // edges to withdraw

	overflowed atomic.Bool // edges were archived, and other nodes were not notified yet
}

func newOwnEdges(r reporter, observer *observe.Observer, j *journal) *ownEdges {
	return &ownEdges{
		reporter: r,
		observer: observer,
		journal:  j,
		shared:   map[string]sharedEdge{},
		due:      map[string]flow.Edge{},
		gone:     map[string]bool{},
	}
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
	atClient, atServer            outcomes // other nodes have the other end, so a result for the whole edge would hide changes
	allowed, early, dns           bool
	decided                       int64
	clients, servers, vips, times int
	addrs                         int
	inContainer, podAddr          bool
	acknowledged                  int64
	recurred                      bool // since the acknowledgement
}

// outcomes tell which kinds of connections one end of an edge has seen.
type outcomes struct{ allowed, denied, wouldDeny, unanswered bool }

func outcomesOf(t flow.Tally) outcomes {
	return outcomes{t.Allowed > 0, t.Denied > 0, t.WouldDeny > 0, t.Unanswered > 0 && t.Unanswered >= t.Allowed+t.WouldDeny}
}

func sharedOf(e *flow.Edge) sharedEdge {
	members := func(l flow.Earliest[flow.Member]) int {
		if l.More {
			return resolve.NamedMembers + 1
		}
		return min(len(l.Items), resolve.NamedMembers+1)
	}
	traits := edgeTraits{
		atClient:    outcomesOf(e.AtClient),
		atServer:    outcomesOf(e.AtServer),
		allowed:     e.Allowed(),
		dns:         e.IsDNS(),
		early:       e.Early,
		inContainer: e.InContainer,
		podAddr:     resolve.WasUsedByPod(e),
		decided:     e.Decision.Modified().UnixNano(),
		clients:     members(e.Clients),
		servers:     members(e.Servers),
		vips:        len(e.VIPs.Items),
		times:       len(e.Times),
		addrs:       len(e.Addrs.Items),
	}
	if !e.Acknowledged.IsZero() {
		traits.acknowledged, traits.recurred = e.Acknowledged.UnixNano(), e.Last.After(e.Acknowledged)
	}
	return sharedEdge{traits: traits, count: e.Count() + e.WouldDeny() + e.Denied(), activity: e.Activity, last: e.Last}
}

// needsUpdate reports whether an edge has changed enough to be published again.
func (t sharedEdge) needsUpdate(e *flow.Edge) bool {
	current := sharedOf(e)
	refresh := min(edgesRefresh, max(t.last.Sub(e.First), time.Minute/2)) // young edges are refreshed sooner
	grown := current.count >= 2*t.count || current.activity > t.activity+t.activity/4
	return current.traits != t.traits || grown || current.last.Sub(t.last) >= refresh
}

// ShareEdges queues changed and removed local edges for publication.
func (c *Member) ShareEdges(changed []flow.Edge, removed []flow.Key) {
	if c != nil {
		c.edges.queue(changed, removed)
	}
}

func (s *ownEdges) queue(changed []flow.Edge, removed []flow.Key) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, k := range removed {
		delete(s.due, k.ID())
		s.gone[k.ID()] = true
	}
	for i := range changed {
		id := changed[i].Key.ID()
		delete(s.gone, id)
		if changed[i].Unanswered() && changed[i].AtClient.Heard != 0 {
			// Both ends are local and no server answered, as in a port scan. Such edges would displace real ones.
			delete(s.due, id)
			if _, published := s.shared[id]; published {
				s.gone[id] = true
			}
			continue
		}
		if t, published := s.shared[id]; !published || t.needsUpdate(&changed[i]) {
			s.due[id] = changed[i]
		}
	}
}

// routineEdges publishes edges until ctx ends.
func (c *Member) routineEdges(ctx context.Context) error {
	return routine.Every(ctx, observe.EdgeShareInterval, func() { c.edges.publish(c.State, edgeBatch) })
}

// restore reconciles the published edges with the restored graph.
func (s *ownEdges) restore(state *gossip.State) {
	s.queue(s.observer.Graph.Edges(), nil)
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range state.Entries(s.node, gossip.Edges) {
		if _, still := s.due[e.Key]; !still {
			s.gone[e.Key] = true
			s.shared[e.Key] = sharedEdge{} // takeLocked withdraws only published edges
		} else if was, err := flow.DecodeEdge(e.Value); err == nil {
			s.shared[e.Key] = sharedOf(&was)
		}
	}
}

// publish publishes up to limit queued changes, and archives the edges that cannot be published.
func (s *ownEdges) publish(state *gossip.State, limit int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	list, overflow := s.takeLocked(limit)
	if len(list) > 0 {
		if _, err := state.Write(gossip.Edges, list...); err != nil {
			s.log.Warn("edges archived instead of published", "err", err)
			overflow = append(overflow, decodeEdges(list, s.observer, s.log)...)
		}
		s.journal.markDirty()
	}
	archived := s.observer.Merge(overflow)
	if archived {
		s.overflowed.Store(true)
	}
}

// takeLocked dequeues all withdrawals, and changed edges up to limit, and records them as published. It returns their
// entries, and the edges that exceed the limits of gossip.
func (s *ownEdges) takeLocked(limit int) (list []gossip.Entry, overflow []flow.Edge) {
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
		published, isShared := s.shared[id]
		full := !isShared && len(s.shared) >= maxSharedEdges
		switch {
		case isShared && !published.needsUpdate(&e): // restore queues unchanged edges too
		case full || len(id) > maxSharedKey:
			overflow = append(overflow, e)
		default:
			value, err := flow.EncodeEdge(learned.Abridged(e))
			if err != nil {
				continue // it cannot be stored either, which the store reports
			}
			s.shared[id] = sharedOf(&e)
			list = append(list, gossip.Entry{Key: id, Value: value})
		}
	}
	return list, overflow
}
