package gossip

import (
	"maps"
	"slices"
	"sync"
)

// Change identifies an entry of a node state, or a replicated key, that another node has changed. Read its current
// value from the [State].
type Change struct {
	Owner string // of the node state; empty for a replicated key
	Kind  Kind
	Class string
	Key   string
}

// changes collects the changes that the daemon has not processed. It is a set, so it is never larger than the state.
type changes struct {
	mu      sync.Mutex
	wake    chan struct{}
	pending map[Change]struct{}
}

func newChanges() changes {
	return changes{wake: make(chan struct{}, 1), pending: map[Change]struct{}{}}
}

func (c *changes) add(x Change) {
	c.mu.Lock()
	c.pending[x] = struct{}{}
	c.mu.Unlock()
	signal(c.wake)
}

// signal sends on a channel of size 1 without blocking.
func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

func (c *changes) entry(owner string, kind Kind, key string) {
	c.add(Change{Owner: owner, Kind: kind, Key: key})
}

func (s *State) noteReceived(id ID) {
	s.received[id] = struct{}{}
	s.changes.add(Change{Class: id.Class, Key: id.Key})
}

// TakeRecords returns the records that were received or restored since its last call, and those of some more keys, sorted
// and including deletions. Unlike separate reads, it never returns a part of a change.
func (s *State) TakeRecords(more ...ID) (out []Record) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, id := range more {
		s.received[id] = struct{}{}
	}
	for id := range s.received {
		if rec, known := s.replicated.records[id]; known {
			out = append(out, rec)
		}
	}
	s.received = map[ID]struct{}{}

	slices.SortFunc(out, compareKeys)
	return out
}

// Changed returns a channel that receives a value when [State.TakeChanges] has changes to return.
func (s *State) Changed() <-chan struct{} { return s.changes.wake }

// TakeChanges returns the changes since its last call, in no particular order.
func (s *State) TakeChanges() []Change {
	s.changes.mu.Lock()
	defer s.changes.mu.Unlock()
	out := slices.AppendSeq(make([]Change, 0, len(s.changes.pending)), maps.Keys(s.changes.pending))
	s.changes.pending = map[Change]struct{}{} // a cleared map would keep the capacity of the largest burst
	return out
}
