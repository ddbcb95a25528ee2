package edgeshare

import (
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/learned"
)

const (
	// maxSharedEdges limits the edges that one node publishes. Further ones go to the archive.
	maxSharedEdges = 4096
	// maxSharedKey is the limit of package gossip for a key, in bytes.
	maxSharedKey = 512
	// WithdrawDelay is how long a description stays after it has become redundant, so that every node has its replacement first.
	WithdrawDelay = time.Minute
)

// Own tracks the edges that one node publishes. It is safe for concurrent use.
type Own struct {
	node  string
	index *Index

	mu          sync.Mutex           // taken before that of the index
	shared      map[string]*shared   // by ID; limited by maxSharedEdges
	overflow    map[string]flow.Edge // edges beyond the limits; limited by the size of the graph
	due         map[string]bool      // the IDs to publish, or to withdraw if they are not in shared
	redundant   map[string]time.Time // when each redundant description may be withdrawn
	blocks      blocks
	nextRefresh time.Time
	revision    uint64 // of the index at the last Take
	mixed       bool   // likewise
}

// shared is one edge of the node.
type shared struct {
	edge      flow.Edge  // its latest state
	published sharedEdge // its state when it was last published
	changed   bool       // since then
	users     *flow.Edge // see usersOf: those of its description; nil if it has none
	revision  uint64     // of its call when its form was chosen
}

// NewOwn returns an Own without edges.
func NewOwn(node string, index *Index) *Own {
	return &Own{
		node:      node,
		index:     index,
		shared:    map[string]*shared{},
		overflow:  map[string]flow.Edge{},
		due:       map[string]bool{},
		redundant: map[string]time.Time{},
		blocks:    blocks{numbers: map[string]int{}},
	}
}

// Queue records changed and removed edges of the node's graph.
func (o *Own) Queue(changed []flow.Edge, removed []flow.Key) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, k := range removed {
		o.removeLocked(k.ID())
	}
	for _, e := range changed {
		id := e.ID()
		switch s := o.shared[id]; {
		case e.Unanswered() && e.AtClient.Heard != 0:
			// Both ends are local and no server answered, as in a port scan. Such edges would displace real ones.
			o.removeLocked(id)
		case s != nil:
			s.edge, s.changed = e, true
			if s.published.needsUpdate(&e) {
				o.due[id] = true
			}
		case len(o.shared) >= maxSharedEdges || len(id) > maxSharedKey:
			o.overflow[id] = e
		default:
			o.shared[id] = &shared{edge: e}
			o.due[id] = true
		}
	}
}

func (o *Own) removeLocked(id string) {
	delete(o.overflow, id)
	if o.shared[id] != nil {
		delete(o.shared, id)
		delete(o.redundant, id)
		o.due[id] = true
	}
}

// Restore reconciles the entries that the node published before its restart with the edges of its graph.
func (o *Own) Restore(entries []gossip.Entry, edges []flow.Edge) {
	o.Queue(edges, nil)
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, entry := range entries {
		if number, isBlock := blockNumber(entry.Key); isBlock {
			o.blocks.changed[number] = true
			for _, r := range o.index.rowsOf(entry) {
				o.blocks.putAt(number, r.key.ID())
				o.due[r.key.ID()] = true
			}
		} else if entry.Key != markerKey {
			o.due[entry.Key] = true
			if was, err := decodeDescription(entry); err == nil && o.shared[entry.Key] != nil {
				o.shared[entry.Key].users = usersOf(&was)
			}
		}
	}
}

// Take returns the entries to publish, which must be written together, and the edges that exceed the limits of gossip. The
// index should be current.
func (o *Own) Take(now time.Time) (entries []gossip.Entry, overflow []flow.Edge) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.index.mu.Lock()
	defer o.index.mu.Unlock()
	o.refreshLocked(now)
	o.reconsiderLocked(now)

	ids := slices.Sorted(maps.Keys(o.due)) // similar rows compress better
	o.due = map[string]bool{}
	for _, id := range ids {
		if o.shared[id] == nil { // first, so that the blocks have room
			o.blocks.remove(id)
			entries = append(entries, gossip.Entry{Key: id})
		}
	}
	for _, id := range ids {
		if s := o.shared[id]; s != nil {
			entries = append(entries, gossip.Entry{Key: id, Value: o.publishLocked(id, s, now)})
		}
	}
	entries = append(entries, o.blocks.take(func(id string) *flow.Edge { return &o.shared[id].edge })...)

	overflow = slices.Collect(maps.Values(o.overflow))
	o.overflow = map[string]flow.Edge{}
	return entries, overflow
}

// refreshLocked makes all changed edges due together, so that other nodes fetch each block once in an interval.
func (o *Own) refreshLocked(now time.Time) {
	if o.nextRefresh.IsZero() { // nodes that start together must not refresh together
		o.nextRefresh = now.Add(Refresh - rand.N(Refresh/2))
	}
	all := !now.Before(o.nextRefresh)
	if all {
		o.nextRefresh = now.Add(Refresh)
	}
	for id, s := range o.shared {
		if s.changed && (all || s.published.isOutdated(&s.edge, now)) {
			o.due[id] = true
		}
	}
}

// reconsiderLocked makes the edges due whose form has to change because of other nodes.
func (o *Own) reconsiderLocked(now time.Time) {
	x := o.index
	for id, at := range o.redundant {
		if !now.Before(at) {
			o.due[id] = true
		}
	}
	if o.revision == x.revision {
		return
	}
	for id, s := range o.shared {
		c := x.calls[id]
		revised := c == nil || c.revision != s.revision || o.mixed != x.mixed
		if !revised || o.due[id] {
			continue
		}
		if users := o.chooseLocked(id, s, now); users != nil && adds(users, s.users) {
			o.due[id] = true
		}
	}
	o.revision, o.mixed = x.revision, x.mixed
}

// publishLocked returns the description of an edge, or nil after it has put a row into a block.
func (o *Own) publishLocked(id string, s *shared, now time.Time) []byte {
	s.published, s.changed = sharedOf(&s.edge), false
	s.users = o.chooseLocked(id, s, now)
	if s.users == nil {
		o.blocks.put(id)
		return nil
	}
	o.blocks.remove(id)
	e := s.edge
	e.Clients, e.Servers, e.Times = s.users.Clients, s.users.Servers, s.users.Times
	value, _ := flow.EncodeEdge(e) // after an error it cannot be stored either, which the store reports
	return value
}

// chooseLocked returns the users that the description of an edge must have now, or nil if a row suffices.
func (o *Own) chooseLocked(id string, s *shared, now time.Time) *flow.Edge {
	x, c := o.index, o.index.calls[id]
	if c != nil {
		s.revision = c.revision
	}
	withdrawAt, wasRedundant := o.redundant[id]
	delete(o.redundant, id)

	details := s.edge
	if s.users != nil { // other nodes may rely on them
		details = union(s.users, &s.edge)
	}
	if x.mixed || c == nil {
		return abridgedUsers(details)
	}

	others, before := o.rivalsOf(c)
	switch {
	case s.users != nil && len(before) == 0:
		if described := x.sumDescriptions(others).edge; described != nil && adds(usersOf(described), &details) {
			details = union(&details, described)
		}
	case needsDescription(&s.edge):
	case s.users == nil:
		// An edge that was removed and learned again still has its old description, which this choice replaces.
		if len(others) == len(c.descriptions) && !adds(&details, x.describedLocked(c)) {
			return nil
		}
	case adds(&details, x.sumDescriptions(before).edge):
	case !wasRedundant:
		o.redundant[id] = now.Add(WithdrawDelay)
	case now.Before(withdrawAt):
		o.redundant[id] = withdrawAt
	default:
		return nil
	}
	return abridgedUsers(details)
}

// rivalsOf returns the descriptions of other nodes, and those of them that rank before this node's.
func (o *Own) rivalsOf(c *call) (others, before []*part) {
	for _, p := range c.descriptions {
		if p.node == o.node {
			continue
		}
		others = append(others, p)
		if ranksBefore(p.node, o.node, c.id) {
			before = append(before, p)
		}
	}
	return others, before
}

func abridgedUsers(e flow.Edge) *flow.Edge {
	e = learned.Abridged(e)
	return usersOf(&e)
}
